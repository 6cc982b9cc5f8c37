package fleet

import (
	"errors"
	"fmt"
	"slices"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
)

// ConsistencyCheck reports violations of the fleet's invariants. Tests call it after each step, from any
// goroutine.
func (f *Fleet) ConsistencyCheck() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	var errs []error
	wrong := func(c *Comet, format string, args ...any) {
		errs = append(errs, fmt.Errorf("%s (%s, %s): "+format, append([]any{c.Name, c.Tag, c.State()}, args...)...))
	}
	if f.dirty || f.downs != nil || f.drains != nil {
		errs = append(errs, errors.New("something has changed, and nobody was told"))
	}
	if len(f.tombstones) > maxTombstones {
		errs = append(errs, fmt.Errorf("%d tombstones, which are too many", len(f.tombstones)))
	}
	at := make(map[string]*Comet, len(f.comets)) // by address, those that do not gossip
	for _, c := range f.comets {
		if !c.Gossips {
			at[c.Addr] = c
		}
	}
	for key, c := range f.comets {
		f.checkComet(c, wrong)
		switch {
		case key != c.key():
			wrong(c, "known as %s", key)
		case c.Is(lifecycle.Gone) || c.successor.Load() != nil:
			wrong(c, "gone, and there")
		case at[c.Addr] != nil && at[c.Addr] != c:
			wrong(c, "has the address of %s, which is another comet", at[c.Addr].Name)
		}
	}
	for _, c := range f.tombstones {
		if !c.Is(lifecycle.Gone) || f.troubled[c] {
			wrong(c, "has a tombstone, and is not gone")
		}
		if !f.hasValidSuccessors(c) {
			wrong(c, "its successors lead to nobody")
		}
	}
	f.checkSnapshot(wrong)
	return errors.Join(errs...)
}

// checkComet checks a comet that is not gone. The caller holds mu.
func (f *Fleet) checkComet(c *Comet, wrong func(c *Comet, format string, args ...any)) {
	if c.State() != c.cond.State() || c.isFull.Load() != c.cond.Full || c.IsAvoided() != c.cond.Avoided {
		wrong(c, "seems to be another than it is: %+v", c.cond)
	}
	if c.cond.Draining != (len(c.drains) > 0) {
		wrong(c, "is to be left for the reasons %q", c.drains)
	}
	for i, why := range c.drains {
		if slices.Contains(c.drains[:i], why) {
			wrong(c, "is to be left twice for %s", why)
		}
	}
	if drained := f.orderFor(c).Drains(); drained != slices.Contains(c.drains, lifecycle.CauseAdmin) {
		wrong(c, "is drained by the admin: %v, but is to be left for %q", drained, c.drains)
	}
	if c.unlisted.since.IsZero() == slices.Contains(c.drains, lifecycle.CauseUnlisted) {
		wrong(c, "off the list since %v, but is to be left for %q", c.unlisted.since, c.drains)
	}
	if c.provenDead && c.cond.Base != lifecycle.Down {
		wrong(c, "is down for certain, and is not down")
	}
	if f.troubled[c] != c.isTroubled() {
		wrong(c, "is troubled: %v, but the fleet believes otherwise", c.isTroubled())
	}
	if c.isOutdone && c.cond.Base != lifecycle.Suspect {
		wrong(c, "is outdone, and is not suspect")
	}
	if h := &c.handshakes; h.counts.Total() != len(h.recent) || len(h.recent) > maxRecent {
		wrong(c, "has %d recent handshakes, but counts %+v", len(h.recent), h.counts)
	}
	if c.Resources == nil || c.Load == nil || c.counts == nil {
		wrong(c, "lacks its resources, its load or its counts")
	}
}

// hasValidSuccessors reports whether a gone comet's chain of successors ends at a comet that is in the fleet or is
// also gone. The caller holds mu.
func (f *Fleet) hasValidSuccessors(c *Comet) bool {
	seen := make(map[*Comet]bool)
	for next := c.successor.Load(); next != nil; next = c.successor.Load() {
		if seen[c] || !c.Is(lifecycle.Gone) {
			return false
		}
		seen[c] = true
		c = next
	}
	return c.Is(lifecycle.Gone) || f.comets[c.key()] == c
}

// checkSnapshot compares the routing snapshot with the fleet's state. The caller holds mu.
func (f *Fleet) checkSnapshot(wrong func(c *Comet, format string, args ...any)) {
	s := f.Snapshot()
	comets := f.sortedComets()
	for _, c := range comets {
		if !slices.Contains(s.Comets, c) {
			wrong(c, "is not in the snapshot")
		}
		if known := s.byTag[c.Tag]; c.Tag != "" && (known == nil || (!known.IsAlive() && c.IsAlive())) {
			wrong(c, "is not found by its tag")
		}
		if known := s.byNameTag[c.NameTag]; known == nil || known.started.Before(c.started) {
			wrong(c, "is not found by its name")
		}
		if s.byNameTag[c.urlTag] == nil {
			wrong(c, "is not found by its address")
		}
	}
	for _, c := range s.Comets {
		if f.comets[c.key()] != c {
			wrong(c, "is in the snapshot, and not there")
		}
	}
	for _, c := range f.tombstones {
		if c.Tag != "" && s.byTag[c.Tag] == nil {
			wrong(c, "its sessions are not known for lost")
		}
	}
	if len(comets) > 0 && s.Ready != f.ready {
		wrong(comets[0], "the fleet is ready: %v, and the snapshot says %v", f.ready, s.Ready)
	}
}
