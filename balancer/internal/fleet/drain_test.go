package fleet

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// A comet that the admin drains keeps its sessions and gets no new ones, across restarts and until it is undrained.
func TestDrainByAdmin(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b, g := synced(t, at("a", "a", 1, cluster.Up), at("b", "b", 2, cluster.Up))
		a := b.comet("a:80")
		if err := b.fleet.Drain("a", MoveClients); err != nil {
			t.Fatal(err)
		}
		b.want("a:80", lifecycle.Draining)
		if len(b.drains) != 1 || b.drains[0] != (drainEvent{a, lifecycle.CauseAdmin}) || len(b.downs) != 0 {
			t.Errorf("told of %+v, closed %v", b.drains, b.downs)
		}
		for n := range 50 {
			if d := b.fleet.Route(&RoutingKeys{Handshake: true, IP: testIP(n)}); d.Comet == a {
				t.Fatal("a new session on a comet that drains")
			}
		}
		if d := b.owner(1); d.Comet != a {
			t.Errorf("its session: %+v", d)
		}
		if err := b.fleet.Drain("a", MoveClients); err != nil || len(b.drains) != 1 {
			t.Errorf("again: %v, told %d times", err, len(b.drains))
		}

		// It goes down and comes back: it drains still, and so does its next incarnation.
		b.refuses("a:80")
		b.fleet.ReportRefused(a)
		b.want("a:80", lifecycle.Down)
		for i, want := range [][]lifecycle.Cause{{lifecycle.CauseAdmin}, nil} {
			if got := b.fleet.Status()[i].Drains; !slices.Equal(got, want) {
				t.Errorf("the status of comet %d says that it is to be left for %q, not %q", i, got, want)
			}
		}
		b.answers("a:80")
		b.after(time.Second)
		b.want("a:80", lifecycle.Draining)
		if len(b.drains) != 2 {
			t.Errorf("told %d times", len(b.drains))
		}
		g.setView(at("a", "a2", 3, cluster.Up), at("b", "b", 2, cluster.Up))
		b.want("a2:80", lifecycle.Draining)

		if err := b.fleet.Undrain("a"); err != nil {
			t.Fatal(err)
		}
		b.want("a2:80", lifecycle.Healthy)
		if got := b.fleet.Status()[0].Drains; len(got) != 0 {
			t.Errorf("undrained, the status says %v", got)
		}
		if why := b.comet("a2:80").why; why != lifecycle.CauseUndrained {
			t.Errorf("reason %q", why)
		}
		g.setView(at("a", "a3", 4, cluster.Up), at("b", "b", 2, cluster.Up))
		b.want("a3:80", lifecycle.Healthy)
	})
}

// The reasons for draining are independent.
func TestDrainForTwoReasons(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b, g := synced(t, at("a", "a", 1, cluster.Up), at("b", "b", 2, cluster.Up))
		if err := b.fleet.Drain("a", MoveClients); err != nil {
			t.Fatal(err)
		}
		g.setView(at("a", "a", 1, cluster.Leaving), at("b", "b", 2, cluster.Up))
		err := b.fleet.Undrain("a")
		if err == nil || !strings.Contains(err.Error(), string(lifecycle.CauseGoodbye)) {
			t.Errorf("the comet leaves all the same: %v", err)
		}
		b.want("a:80", lifecycle.Draining)
		g.setView(at("a", "a", 1, cluster.Up), at("b", "b", 2, cluster.Up))
		b.want("a:80", lifecycle.Healthy)
		if why := b.comet("a:80").why; why != lifecycle.CauseGoodbyeWithdrawn {
			t.Errorf("reason %q", why)
		}
		// What was drained and is gone can be undrained, also again, as by a script that goes to each balancer.
		if err := b.fleet.Drain("a", MoveClients); err != nil {
			t.Fatal(err)
		}
		g.setView(at("b", "b", 2, cluster.Up))
		if err := b.fleet.Undrain("a"); err != nil {
			t.Errorf("one that is gone: %v", err)
		}
		if err := b.fleet.Undrain("a"); err != nil {
			t.Errorf("again: %v", err)
		}
		for _, err := range []error{b.fleet.Drain("c", MoveClients), b.fleet.Undrain("c")} {
			if err == nil || !strings.Contains(err.Error(), `"c"`) {
				t.Errorf("nobody's name: %v", err)
			}
		}
	})
}

// A comet of the list that the admin drains turns out to gossip: it is the same one,
// and drains under its new name.
func TestDrainInherited(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		g := newGossip()
		b := newBench(t, g, "http://a", "http://b")
		b.run()
		g.setView()
		close(g.synced)
		synctest.Wait()
		if err := b.fleet.Drain("http://a:80", MoveClients); err != nil {
			t.Fatal(err)
		}
		g.setView(at("comet-a", "a", 1, cluster.Up))
		b.want("a:80", lifecycle.Draining)
		if err := b.fleet.Undrain("comet-a"); err != nil {
			t.Fatal(err)
		}
		b.want("a:80", lifecycle.Healthy)
	})
}

// That holds for each incarnation that has the new name, also when the newest leaves.
func TestDrainInheritedByAll(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		g := newGossip()
		b := newBench(t, g, "http://a", "http://b")
		b.run()
		g.setView(at("comet-a", "old", 1, cluster.Up))
		close(g.synced)
		synctest.Wait()
		if err := b.fleet.Drain("http://a:80", MoveClients); err != nil {
			t.Fatal(err)
		}
		g.setView(at("comet-a", "old", 1, cluster.Up), at("comet-a", "a", 2, cluster.Up))
		g.setView(at("comet-a", "old", 1, cluster.Up), at("comet-a", "a", 2, cluster.Left))
		b.want("old:80", lifecycle.Draining)
		if err := b.fleet.Undrain("comet-a"); err != nil {
			t.Fatal(err)
		}
		b.want("old:80", lifecycle.Healthy)
	})
}

// The comet is stopped and undrained, and another takes its address.
func TestUndrainEndsTheInheritedDrain(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		g := newGossip()
		b := newBench(t, g, "http://a", "http://b")
		b.run()
		g.setView()
		close(g.synced)
		synctest.Wait()
		if err := b.fleet.Drain("http://a:80", KeepClients); err != nil {
			t.Fatal(err)
		}
		g.setView(at("comet-a", "a", 1, cluster.Up))
		if err := b.fleet.Drain("comet-a", MoveClients); err != nil {
			t.Fatal(err)
		}
		g.setView()
		if err := b.fleet.Undrain("comet-a"); err != nil {
			t.Fatal(err)
		}
		g.setView(at("next", "a", 2, cluster.Up))
		b.want("a:80", lifecycle.Healthy)
	})
}

func TestDrainDoesNotPassToAnotherNameAtTheURL(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b := newBench(t, nil, "http://a name=one", "http://b")
		b.run()
		if err := b.fleet.Drain("http://a:80", KeepClients); err != nil {
			t.Fatal(err)
		}
		for _, step := range []struct {
			entry string
			want  lifecycle.State
		}{
			{"http://a name=two", lifecycle.Healthy},
			{"http://a name=ONE", lifecycle.Draining},
			{"http://a", lifecycle.Draining}, // Nothing says that this is another server.
		} {
			b.setList(step.entry, "http://b")
			b.want("a:80", step.want)

			restarted := newBench(t, nil, step.entry, "http://b")
			if err := restarted.fleet.MergeOrders(b.fleet.Orders()); err != nil {
				t.Fatal(err)
			}
			restarted.run()
			restarted.want("a:80", step.want)
			wantsDrain := step.want == lifecycle.Draining
			if got := restarted.comet("a:80").IsDrainedByAdmin(); got != wantsDrain || (len(restarted.drains) > 0) != wantsDrain {
				t.Errorf("%s: drained: %v, with the events %v, want %v", step.entry, got, restarted.drains, wantsDrain)
			}
		}
	})
}

// The comet calls itself comet-a, so only the list can say that it is the drained server.
func TestCometInheritsOnlyTheDrainOfItsNameInTheList(t *testing.T) {
	for entry, want := range map[string]lifecycle.State{
		"http://a name=one": lifecycle.Draining,
		"http://a name=two": lifecycle.Healthy,
		"http://c":          lifecycle.Healthy, // The comet is not listed.
	} {
		t.Run(entry, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				g := newGossip()
				b := newBench(t, g, entry, "http://b")
				saved := map[string]DrainOrder{"http://a:80": {Kind: MoveClients, At: 1, Label: "one"}}
				if err := b.fleet.MergeOrders(DrainOrders{Clock: 1, Comets: saved}); err != nil {
					t.Fatal(err)
				}
				b.run()
				g.setView(at("comet-a", "a", 1, cluster.Up))
				close(g.synced)
				synctest.Wait()
				b.want("a:80", want)
			})
		})
	}
}

func TestListedCometThatBeginsToGossipInheritsNoDrainOfAnotherName(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		g := newGossip()
		b := newBench(t, g, "http://a name=one", "http://b")
		b.run()
		g.setView()
		close(g.synced)
		synctest.Wait()
		if err := b.fleet.Drain("http://a:80", MoveClients); err != nil {
			t.Fatal(err)
		}
		b.setList("http://a name=two", "http://b")
		g.setView(at("comet-a", "a", 1, cluster.Up))
		b.want("a:80", lifecycle.Healthy)
	})
}

func TestPredecessorsDrainKeepsNoClientsOnAnUnlistedServer(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b := newBench(t, nil, "http://a name=one", "http://b")
		b.run()
		if err := b.fleet.Drain("http://a:80", KeepClients); err != nil {
			t.Fatal(err)
		}
		b.setList("http://a name=two", "http://b")
		successor := b.comet("a:80")
		b.setList("http://b")
		if successor.KeepsClients() {
			t.Error("it keeps its clients, want them moved")
		}
	})
}

// New sessions go to suspect comets if none is healthy, and to full ones as the last resort.
func TestOpenness(t *testing.T) {
	cs := gossiping(4)
	set := func(states ...lifecycle.State) {
		for i, s := range states {
			cs[i].setState(s)
		}
	}
	for _, c := range []struct {
		states []lifecycle.State
		want   string // the comets that get new sessions
	}{
		{[]lifecycle.State{lifecycle.Healthy, lifecycle.Suspect, lifecycle.Full, lifecycle.Healthy}, "03"},
		{[]lifecycle.State{lifecycle.Suspect, lifecycle.Full, lifecycle.Suspect, lifecycle.Draining}, "02"},
		{[]lifecycle.State{lifecycle.Full, lifecycle.Draining, lifecycle.Down, lifecycle.Full}, "03"},
		{[]lifecycle.State{lifecycle.Down, lifecycle.Suspect, lifecycle.Full, lifecycle.Full}, "1"},
		{[]lifecycle.State{lifecycle.Draining, lifecycle.Down, lifecycle.Unknown, lifecycle.Down}, ""},
	} {
		set(c.states...)
		s := &Snapshot{Comets: cs}
		if n := s.NumAccepting(); n != len(c.want) {
			t.Errorf("%v: %d takers", c.states, n)
		}
		byHash, byLoad := map[*Comet]bool{}, map[*Comet]bool{}
		for n := range 200 {
			byHash[chooseByHash(cs, hashOf(string(rune(n))))] = true
			byLoad[pickLessLoaded(cs, &routeOptions{randIntN: func(most int) int { return n % most }})] = true
		}
		for _, got := range []map[*Comet]bool{byHash, byLoad} {
			delete(got, nil)
			if len(got) != len(c.want) {
				t.Errorf("%v: %d comets were chosen", c.states, len(got))
			}
			for _, r := range c.want {
				if !got[cs[r-'0']] {
					t.Errorf("%v: comet %c was never chosen", c.states, r)
				}
			}
		}
	}
}
