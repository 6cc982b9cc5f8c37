package cluster

import (
	"context"
	"fmt"
	"slices"
	"testing"
)

func TestWatchHasTheLatest(t *testing.T) {
	h := newViewHub(&View{})
	ctx, cancel := context.WithCancel(context.Background())
	slow := h.addWatcher(ctx)
	if v := <-slow; len(v.Nodes) != 0 {
		t.Errorf("before anything: %v", v)
	}
	var last *View
	for range 1000 { // never blocks, though nobody reads
		last = &View{}
		h.publishView(last)
	}
	if v := <-slow; v != last {
		t.Error("not the latest")
	}
	select {
	case v := <-slow:
		t.Errorf("and one more: %v", v)
	default:
	}
	if late := <-h.addWatcher(ctx); late != last {
		t.Error("a new watcher does not begin with the current view")
	}
	cancel()
	for range slow { // closed by ctx
	}
	h.publishView(&View{})
	h.close()
}

func TestHubCloseEndsTheWatchers(t *testing.T) {
	h := newViewHub(&View{})
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	ch := h.addWatcher(ctx)
	last := &View{}
	h.publishView(last)
	h.close()
	if v, ok := <-ch; !ok || v != last {
		t.Error("the last view was lost")
	}
	if _, ok := <-ch; ok {
		t.Error("not closed")
	}
}

func TestLostAddrs(t *testing.T) {
	table := newTable(10)
	gone, back, left := tableNode("gone", "1", 1), tableNode("back", "1", 2), tableNode("left", "1", 3)
	left.State = Leaving
	older := tableNode("gone", "0", 0)
	for _, n := range []Node{older, gone, back, left} {
		table.must(t, eventFor(n, true))
	}
	table.must(t, eventFor(tableNode("back", "2", 4), false))
	if got := table.buildView().failedNodeAddrs(); !slices.Equal(got, []string{gone.Addr}) {
		t.Errorf("lost %v, want only %s", got, gone.Addr)
	}
}

// A balancer and a comet that share a name are lost, and come back, each for itself.
func TestLostBesideANamesake(t *testing.T) {
	node := func(role Role, started int64, state State) Node {
		n := tableNode("vm", fmt.Sprint(started), started)
		n.Role, n.State = role, state
		return n
	}
	for _, c := range []struct {
		name  string
		nodes []Node
		lost  []string
	}{
		{"the balancer has failed", []Node{node(RoleBalancer, 1, Failed), node(RoleComet, 2, Up)}, []string{"10.0.0.1:1001"}},
		{"the comet has failed", []Node{node(RoleComet, 1, Failed), node(RoleBalancer, 2, Up)}, []string{"10.0.0.1:1001"}},
		{"the comet is back", []Node{node(RoleComet, 1, Failed), node(RoleBalancer, 2, Up), node(RoleComet, 3, Up)}, nil},
		{"both are back", []Node{node(RoleComet, 1, Failed), node(RoleBalancer, 2, Failed), node(RoleComet, 3, Up), node(RoleBalancer, 4, Up)}, nil},
	} {
		if got := newView(c.nodes).failedNodeAddrs(); !slices.Equal(got, c.lost) {
			t.Errorf("%s: lost %v, want %v", c.name, got, c.lost)
		}
	}
}
