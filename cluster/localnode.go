package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

// status is the part of the metadata that changes while a node runs.
type status struct {
	state State
	load  int
}

// linkStatus is what a comet says about its links.
type linkStatus struct {
	standing Standing
	links    int
	inbound  int
}

// localNode holds the metadata that this node announces.
type localNode struct {
	// Fixed after construction.
	node    Node
	changed chan struct{} // holds one token while current may differ from announced

	mu             sync.Mutex
	current        status       // guarded by mu
	announced      status       // guarded by mu; what the gossip was last given
	links          linkStatus   // guarded by mu
	store          StoreState   // guarded by mu
	receiver       func([]byte) // guarded by mu; may be nil
	detailsChanged bool         // guarded by mu; links, store or receiver, since the last announcement
	hasNewState    bool         // guarded by mu; takeMeta has taken a change of state since the last takeNewState
}

func newLocalNode(n Node) *localNode {
	l := &localNode{node: n, changed: make(chan struct{}, 1)}
	l.current = status{state: n.State, load: n.Load}
	l.announced = l.current
	return l
}

func (l *localNode) updateStatus(f func(*status)) {
	l.mu.Lock()
	f(&l.current)
	l.mu.Unlock()
	notify(l.changed)
}

func (l *localNode) setLinkStatus(r linkStatus) {
	l.mu.Lock()
	l.links, l.detailsChanged = r, l.detailsChanged || r != l.links
	l.mu.Unlock()
	notify(l.changed)
}

func (l *localNode) setStore(s StoreState) {
	l.mu.Lock()
	l.store, l.detailsChanged = s, l.detailsChanged || s != l.store
	l.mu.Unlock()
	notify(l.changed)
}

// takeMeta returns the encoded metadata for the gossip, and marks it as announced.
func (l *localNode) takeMeta() []byte {
	l.mu.Lock()
	l.hasNewState = l.hasNewState || l.isStatePendingLocked()
	l.announced = l.current
	l.detailsChanged = false
	n := l.node
	n.State, n.Load, n.Store = l.current.state, l.current.load, l.store
	n.Standing, n.Links, n.Inbound = l.links.standing, l.links.links, l.links.inbound
	l.mu.Unlock()
	return encodeMeta(n)
}

// pendingChanges reports what is not announced yet: the state (with links and store), and the load.
func (l *localNode) pendingChanges() (state, load bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.isStatePendingLocked(), l.current.load != l.announced.load
}

func (l *localNode) isStatePendingLocked() bool {
	return l.current.state != l.announced.state || l.detailsChanged
}

// takeNewState reports whether the gossip has been given a change of state since the last call.
func (l *localNode) takeNewState() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	isNew := l.hasNewState
	l.hasNewState = false
	return isNew
}

// repeatAfter is when a change of state is announced again. Gossip chooses its receivers at random, so it misses one now and then
// even if no packet is lost, and the next exchange of the full state may come too late for a stop.
const repeatAfter = time.Second

// announceChanges publishes changes until ctx ends: state changes at once and after repeatAfter, load changes at most once per
// interval. publish must call takeMeta and queue the result for the gossip.
func (l *localNode) announceChanges(ctx context.Context, interval time.Duration, publish func()) {
	var loadDue, repetitionDue <-chan time.Time
	var last time.Time
	for {
		isRepetition := false
		select {
		case <-ctx.Done():
			return
		case <-l.changed:
		case <-loadDue:
			loadDue = nil
		case <-repetitionDue:
			isRepetition = true
		}
		state, load := l.pendingChanges()
		wait := interval - time.Since(last)
		switch {
		case state, isRepetition, load && wait <= 0:
			publish()
			last = time.Now()
			if l.takeNewState() {
				repetitionDue = time.After(repeatAfter)
			}
		case load && loadDue == nil:
			loadDue = time.After(wait)
		}
	}
}

// pushStateChanges exchanges the full state with each other live node whenever this node's [State] has changed, until views is
// closed. A broadcast alone is not enough. memberlist's queue reuses the IDs of its entries, so another node's news of the same
// length can replace a broadcast before it was ever sent, and its repetition too. The balancers would then go on sending clients
// to a comet that is leaving.
func (c *Cluster) pushStateChanges(ctx context.Context, views <-chan *View, exchange func(addr string) error) {
	var exchanges errgroup.Group
	exchanges.SetLimit(maxTargets)
	pushed := Up
	for view := range views {
		// The node's own view shows a state only when memberlist has it, so the exchanges include it.
		own := slices.IndexFunc(view.Nodes, func(n Node) bool { return n.Name == c.cfg.Name && n.Tag == c.cfg.Tag })
		if own < 0 || view.Nodes[own].State == pushed {
			continue
		}
		pushed = view.Nodes[own].State
		for addr := range view.liveAddrs() {
			if addr != c.Addr() && ctx.Err() == nil {
				exchanges.Go(func() error { return exchange(addr) })
			}
		}
	}
	_ = exchanges.Wait() // A node that was not reached depends on the broadcast.
}
