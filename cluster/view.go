package cluster

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
)

// View is an immutable snapshot of the cluster. It is shared, so do not change it.
type View struct {
	// Nodes contains all known incarnations, including this node's own: the live ones, and the last [Config.GoneLimit]
	// that are gone. They are sorted by Name and Role. Within the same name and role, gone ones come before live ones,
	// and older ones before newer ones. The last one with a name and role is thus the newest. A balancer and a comet
	// may have the same name, because both use the name of their machine by default.
	//
	// When a killed node returns at another address before its failure is noticed, both incarnations are live
	// for a moment. If both stay live for longer than Config.DoubleAfter, two nodes have been given the same
	// name, which is logged.
	Nodes []Node
}

// newView sorts nodes in place and returns them as a view.
func newView(nodes []Node) *View {
	slices.SortFunc(nodes, compareNodes)
	markSuperseded(nodes)
	// An incarnation that was superseded has moved from the live to the gone.
	slices.SortFunc(nodes, compareNodes)
	return &View{Nodes: nodes}
}

func compareNodes(a, b Node) int {
	if c := cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(string(a.Role), string(b.Role))); c != 0 {
		return c
	}
	if a.State.Live() != b.State.Live() {
		if b.State.Live() {
			return -1
		}
		return 1
	}
	if c := a.Started.Compare(b.Started); c != 0 {
		return c
	}
	return cmp.Compare(a.Tag, b.Tag)
}

// sameNode tells whether two incarnations are of one node.
func (n *Node) sameNode(other *Node) bool { return n.Name == other.Name && n.Role == other.Role }

// markSuperseded marks a live incarnation as gone if a newer one of the same node has its gossip address or
// URL. Two processes cannot share these, so the older one is dead even if the gossip has not noticed
// yet.
func markSuperseded(sorted []Node) {
	for i := range sorted {
		old := &sorted[i]
		if !old.State.Live() {
			continue
		}
		for _, later := range sorted[i+1:] {
			if !later.sameNode(old) {
				break
			}
			if later.Addr == old.Addr || (later.URL != "" && later.URL == old.URL) {
				old.State = old.State.afterDeparture()
				break
			}
		}
	}
}

// failedNodeAddrs returns the gossip addresses of the nodes whose newest incarnation has failed, and which may
// come back.
func (v *View) failedNodeAddrs() []string {
	var addrs []string
	for i, n := range v.Nodes {
		newest := i+1 == len(v.Nodes) || !v.Nodes[i+1].sameNode(&n)
		if newest && n.State == Failed {
			addrs = append(addrs, n.Addr)
		}
	}
	return addrs
}

// liveAddrs returns the gossip addresses of the live nodes.
func (v *View) liveAddrs() map[string]bool {
	addrs := make(map[string]bool, len(v.Nodes))
	for _, n := range v.Nodes {
		if n.State.Live() {
			addrs[n.Addr] = true
		}
	}
	return addrs
}

// viewHub holds the current view and hands each new one to those who watch.
type viewHub struct {
	mu       sync.Mutex
	view     *View                      // guarded by mu
	watchers map[chan *View]func() bool // guarded by mu; the value stops the context.AfterFunc
	closed   bool                       // guarded by mu
}

func newViewHub(first *View) *viewHub {
	return &viewHub{view: first, watchers: make(map[chan *View]func() bool)}
}

func (h *viewHub) currentView() *View {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.view
}

// publishView never blocks: a watcher that has not fetched the last view gets this one
// in its place.
func (h *viewHub) publishView(v *View) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.view = v
	for ch := range h.watchers {
		replaceBuffered(ch, v)
	}
}

// replaceBuffered replaces the contents of ch, which has a buffer of one, with v. Only the holder of the hub's
// lock sends, so the send cannot block.
func replaceBuffered(ch chan *View, v *View) {
	select {
	case <-ch:
	default:
	}
	ch <- v
}

// addWatcher returns a channel with the current view in it. It is closed when ctx ends
// or the hub is closed.
func (h *viewHub) addWatcher(ctx context.Context) <-chan *View {
	ch := make(chan *View, 1)
	h.mu.Lock()
	defer h.mu.Unlock()
	ch <- h.view
	if h.closed {
		close(ch)
		return ch
	}
	h.watchers[ch] = context.AfterFunc(ctx, func() { h.removeWatcher(ch) })
	return ch
}

func (h *viewHub) removeWatcher(ch chan *View) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, ok := h.watchers[ch]; ok {
		delete(h.watchers, ch)
		close(ch)
	}
}

func (h *viewHub) close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.closed = true
	for ch, stop := range h.watchers {
		stop()
		delete(h.watchers, ch)
		close(ch)
	}
}
