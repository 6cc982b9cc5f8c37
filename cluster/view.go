package cluster

import (
	"cmp"
	"slices"
	"strings"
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
			if later.Addr == old.Addr || later.URL != "" && later.URL == old.URL {
				old.State = old.State.afterDeparture()
				break
			}
		}
	}
}

// lostAddrs returns the gossip addresses of the nodes whose newest incarnation has failed, and which may
// come back.
func (v *View) lostAddrs() []string {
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
