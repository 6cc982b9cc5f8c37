package cluster

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// startRedialler returns the fake whose dials a redialler uses, and a function that shows it members in these states.
func startRedialler(t *testing.T) (fake *fakeRejoiner, show func(states ...State)) {
	fake = newFakeRejoiner()
	views := make(chan *View)
	r := &redialler{view: fake.view, dial: func(addr string) error { return fake.dial(addr) }, counters: new(counters)}
	var running sync.WaitGroup
	running.Go(func() { r.run(t.Context(), views) })
	t.Cleanup(func() { close(views); running.Wait() })
	return fake, func(states ...State) {
		var nodes []Node
		for i, state := range states {
			n := tableNode(fmt.Sprint("n", i), "1", 1)
			n.Addr = n.Name
			n.State = state
			nodes = append(nodes, n)
		}
		fake.set(func() { fake.seen = newView(nodes) })
		views <- fake.view()
	}
}

func TestLostMemberIsRedialledOftenAndBriefly(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		fake, show := startRedialler(t)
		refuse := fake.dial
		fake.dial = func(addr string) error {
			if addr == "n0" {
				<-t.Context().Done()
			}
			return refuse(addr)
		}
		show(Up, Up, Up, Up, Failed)
		show(Failed, Failed, Failed, Left, Failed)
		show(Failed, Failed, Up, Left, Failed)
		for i := range 7 {
			time.Sleep(500 * time.Millisecond)
			if dials := fake.dialled(); dials["n1"] < 1 || dials["n1"] > 5 || len(dials) != 1 {
				t.Errorf("the dials of half second %d are %v, want 1 to 5 of n1, and none of members that are back, left or failed long ago", i, dials)
			}
		}
		time.Sleep(time.Second)
		fake.dialled()
		show(Failed, Failed, Up, Left, Failed)
		time.Sleep(time.Minute)
		if dials := fake.dialled(); len(dials) > 0 {
			t.Errorf("the dials go on: %v", dials)
		}
	})
}

func TestRedialsAreBounded(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		fake, show := startRedialler(t)
		show(slices.Repeat([]State{Up}, 50)...)
		show(slices.Repeat([]State{Failed}, 50)...)
		time.Sleep(time.Second)
		if dials := fake.dialled(); len(dials) != maxTargets {
			t.Errorf("%d members were dialled, want %d", len(dials), maxTargets)
		}
	})
}
