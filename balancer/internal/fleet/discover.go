package fleet

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/net/discovery"
	"github.com/halleycomet/halley/internal/web/sticky"
	"go.uber.org/zap"
)

// Run follows the gossip and the list, and checks the comets, until ctx ends.
func (f *Fleet) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var checks sync.WaitGroup
	defer checks.Wait()
	defer cancel()
	checks.Go(func() { f.finder.Run(ctx) })

	last := &cluster.View{}
	apply := func(v *cluster.View, synced bool) {
		last = v
		var found []*Comet
		list, complete := f.finder.List()
		f.update(func() {
			found = append(f.apply(v), f.applyList(list)...)
			if complete && !f.listed {
				f.listed, f.dirty = true, true
			}
			if synced {
				f.synced, f.dirty = true, true
			}
			for _, c := range found {
				var each context.Context
				each, c.forget = context.WithCancel(ctx)
				checks.Go(func() { f.watch(each, c) })
			}
		})
	}
	if f.cfg.Members == nil {
		apply(last, true)
	}
	var views <-chan *cluster.View
	var synced <-chan struct{}
	if f.cfg.Members != nil {
		views, synced = f.cfg.Members.Watch(ctx), f.cfg.Members.Synced()
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case v, ok := <-views:
			if !ok {
				views = nil // the gossip has ended; what is known stays, and is checked
				continue
			}
			apply(v, false)
		case <-f.again:
			apply(last, false)
		case <-synced:
			synced = nil
			apply(f.cfg.Members.View(), true)
		}
	}
}

// apply brings the comets in line with a view of the gossip, and returns those that
// are new. The caller holds mu.
func (f *Fleet) apply(v *cluster.View) (found []*Comet) {
	nodes := f.gossiped(v)
	known := make(map[string]bool, len(nodes))
	for _, n := range nodes {
		known[n.key()] = true
		if n.dead() {
			continue
		}
		c := f.comets[n.key()]
		if c == nil && n.State == cluster.Failed && (!n.newest || f.forgotten(n)) {
			f.remember(n, lifecycle.CauseSuperseded)
			continue
		}
		if c == nil {
			c = f.discover(n.at, n.Name, sticky.Tag(n.Tag), n.Started)
			found = append(found, c)
		}
		f.heard(c, n)
	}
	// Handle dead comets second, so that a new comet at the same address can first take over their
	// connections.
	for _, n := range nodes {
		if !n.dead() {
			continue
		}
		why := lifecycle.CauseLeft
		if n.replaced {
			why = lifecycle.CauseReplaced
		}
		if c := f.comets[n.key()]; c != nil {
			f.transition(c, lifecycle.EventGone, why)
		} else {
			f.remember(n, why)
		}
	}
	for _, c := range f.comets {
		if c.Gossips && !known[c.key()] {
			f.transition(c, lifecycle.EventGone, lifecycle.CauseUnlisted)
		}
	}
	return found
}

// applyList adds the listed comets that are not already known from gossip, and sets all weights. Comets
// removed from the list get no new sessions, but keep their existing ones until those are moved or the
// comet goes down. The caller holds mu.
func (f *Fleet) applyList(list []discovery.Comet) (found []*Comet) {
	at := make(map[string]discovery.Comet, len(list))
	for _, l := range list {
		at[l.Addr] = l
	}
	for _, c := range f.comets {
		l, listed := at[c.Addr]
		switch {
		case listed:
			f.weigh(c, l)
		case c.Gossips:
			f.weigh(c, discovery.Comet{Weight: 1})
		} // otherwise keep the weight, so that clients routed by address find the comet until they are moved
		delete(at, c.Addr)
		if !c.Gossips {
			f.delist(c, listed)
		}
	}
	for _, l := range list {
		if _, missing := at[l.Addr]; missing {
			c := f.discover(l.Endpoint, l.Origin, "", time.Time{})
			f.weigh(c, l)
			found = append(found, c)
		}
	}
	return found
}

// weigh gives a comet the weight and the name that the list has for it. The caller holds mu.
func (f *Fleet) weigh(c *Comet, l discovery.Comet) {
	if !c.Gossips && c.label != l.Name { // a comet that gossips has its own name
		c.label, f.dirty = l.Name, true
	}
	share, tier := c.share.Swap(l.Weight), c.tier.Swap(l.Tier)
	if share != l.Weight || tier != l.Tier {
		f.dirty = true // requests may be waiting for a comet
	}
}

// node is a comet as the gossip has it.
type node struct {
	cluster.Node
	at       discovery.Endpoint
	newest   bool // the newest incarnation of its name
	replaced bool // a newer live one has its address: its process cannot be there any more
}

func (n *node) key() string { return cometKey(n.Name, sticky.Tag(n.Tag)) }

// dead reports whether the process is certainly gone. Being given up by gossip is not proof; a check
// decides that case.
func (n *node) dead() bool { return n.replaced || n.State == cluster.Left }

// gossiped lists the comets in a view, skipping any with an invalid URL or tag.
func (f *Fleet) gossiped(v *cluster.View) []*node {
	var nodes []*node
	holder := make(map[string]*node) // the newest live node at each address
	for i, n := range v.Nodes {
		if n.Role != cluster.RoleComet {
			continue
		}
		u, err := discovery.ParseURL(n.URL)
		if err != nil || !sticky.Tag(n.Tag).Valid() {
			f.cfg.Log.Debug("ignoring a comet in the gossip with an invalid URL or tag", zap.String("comet", n.Name),
				zap.String("tag", n.Tag), zap.String("url", n.URL), zap.Error(err))
			continue
		}
		last := i+1 == len(v.Nodes) || v.Nodes[i+1].Name != n.Name || v.Nodes[i+1].Role != n.Role
		at := &node{Node: n, at: u, newest: last}
		nodes = append(nodes, at)
		if h := holder[u.Addr]; n.State.Live() && (h == nil || h.Started.Before(n.Started)) {
			holder[u.Addr] = at
		}
	}
	for _, n := range nodes {
		h := holder[n.at.Addr]
		n.replaced = h != nil && h != n
	}
	return nodes
}

// discover makes a comet, to be checked. The caller holds mu.
func (f *Fleet) discover(at discovery.Endpoint, name string, tag sticky.Tag, started time.Time) *Comet {
	c := newComet(at, name, tag, started)
	c.since, c.why = time.Now(), lifecycle.CauseFound
	c.counts = f.cfg.Counts(c.Name)
	if _, drained := f.drained[name]; drained {
		c.drains = append(c.drains, lifecycle.CauseAdmin)
		c.cond.Draining, c.why = true, lifecycle.CauseAdmin
	}
	old := f.predecessor(c)
	f.comets[c.key()] = c
	f.dirty = true
	// The gossip knows better than the list whether it is TLS.
	c.Backend = f.cfg.Connect(c, old)
	if old != nil {
		f.inherit(c, old)
	} else {
		c.Load = &Load{}
	}
	f.updateKeeps(c)
	if c.state.Store(uint32(c.cond.State())); c.Is(lifecycle.Draining) {
		f.drains = append(f.drains, departing{c, c.drains[0]})
	}
	f.cfg.Log.Info("comet found", zap.String("comet", c.Name), zap.String("addr", c.Addr), zap.String("tag", string(tag)))
	return c
}

// predecessor returns the comet at c's address whose connections actually lead to c. That is either a
// list entry for the same process, which turns out to gossip, or an earlier incarnation that c
// replaced before gossip noticed: it has been down, or has answered with c's tag. The caller holds mu.
func (f *Fleet) predecessor(c *Comet) *Comet {
	for _, old := range f.comets {
		if old.Addr == c.Addr && old.key() != c.key() && (!old.Gossips || old.downAt.Load() != 0 || old.latestTag() == c.Tag) {
			return old
		}
	}
	return nil
}

// inherit transfers old's state to c, which already has its connections, and removes old without
// disturbing its clients. The caller holds mu.
func (f *Fleet) inherit(c, old *Comet) {
	c.Load = old.Load
	c.pageless.Store(old.pageless.Load())
	c.fresh.Store(old.fresh.Load())
	if !old.Gossips || old.cond.Base == lifecycle.Healthy {
		c.cond.Base, c.cond.Full = old.cond.Base, old.cond.Full
		c.isFull.Store(c.cond.Full)
		c.checked = old.checked
		c.since = old.since
	}
	if !old.Gossips {
		c.health = old.health
		if slices.Contains(old.drains, lifecycle.CauseAdmin) && !c.cond.Draining {
			f.drained[c.Name] = f.drained[old.Name] // the name under which it was drained is no more
			delete(f.drained, old.Name)
			c.drains, c.cond.Draining = append(c.drains, lifecycle.CauseAdmin), true
			for _, other := range f.comets {
				if other != c && other.Name == c.Name {
					f.setDraining(other, lifecycle.CauseAdmin, true)
				}
			}
		}
		c.downAt.Store(old.downAt.Load())
	}
	old.successor.Store(c)
	old.cond = old.cond.Next(lifecycle.EventGone)
	old.state.Store(uint32(lifecycle.Gone))
	old.since, old.why = time.Now(), lifecycle.CauseInherited
	f.tombstone(old)
	f.cfg.Log.Info("comet gone", zap.String("comet", old.Name), zap.String("addr", old.Addr),
		zap.String("tag", string(old.Tag)), zap.String("reason", string(lifecycle.CauseInherited)), zap.String("by", c.Name))
}

// remember keeps the tags of a comet that was gone before this balancer knew it. The
// caller holds mu.
func (f *Fleet) remember(n *node, why lifecycle.Cause) {
	for _, g := range f.tombstones {
		if g.Tag == sticky.Tag(n.Tag) {
			return
		}
	}
	c := newComet(n.at, n.Name, sticky.Tag(n.Tag), n.Started)
	c.Load = &Load{}
	c.since, c.why = time.Now(), why
	c.cond = c.cond.Next(lifecycle.EventGone)
	c.state.Store(uint32(lifecycle.Gone))
	f.tombstone(c)
	f.dirty = true
}

// heard applies gossip about a comet that is in the fleet. The caller holds mu.
func (f *Fleet) heard(c *Comet, n *node) {
	c.Load.heard(int64(n.Load))
	f.setDraining(c, lifecycle.CauseSuperseded, !n.newest)
	f.setDraining(c, lifecycle.CauseGoodbye, n.State == cluster.Leaving)
	if givenUp := n.State == cluster.Failed; givenUp != c.health.GivenUp {
		c.health.GivenUp = givenUp
		c.checkNow()
	}
	if c.health.GivenUp && !n.newest && c.Is(lifecycle.Down) {
		f.transition(c, lifecycle.EventGone, lifecycle.CauseSuperseded)
	}
}
