package fleet

import (
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// Ready only when each listed comet was checked once, the silent one too.
func TestReadyAfterFirstRound(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b := newBench(t, nil, "http://a", "http://b")
		if b.fleet.Snapshot().Ready {
			t.Error("ready before it runs")
		}
		b.silent("b:80")
		b.run()
		b.want("a:80", lifecycle.Healthy)
		if b.fleet.Snapshot().Ready {
			t.Error("ready while a first check is under way")
		}
		b.after(2 * time.Second)
		b.want("b:80", lifecycle.Suspect)
		if !b.fleet.Snapshot().Ready {
			t.Error("not ready after the first round")
		}
	})
}

// Ready only after the gossip is synced, however healthy the list is; a session whose
// comet the balancer has not heard of by then is not called dead.
func TestReadyAfterSync(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		g := newGossip()
		b := newBench(t, g, "http://a")
		b.run()
		g.setView()
		b.after(time.Minute)
		b.want("a:80", lifecycle.Healthy)
		if d := b.owner(1); b.fleet.Snapshot().Ready || d.Reason != ReasonNotReady {
			t.Errorf("not synced: %+v", d)
		}
		g.setView(at("c", "c", 1, cluster.Up))
		close(g.synced)
		synctest.Wait()
		if !b.fleet.Snapshot().Ready {
			t.Error("not ready after the sync")
		}
		if d := b.owner(1); d.Comet == nil || d.Comet.Name != "c" {
			t.Errorf("%+v", d)
		}
		if d := b.owner(2); d.Comet == nil || d.Reason != ReasonIP {
			t.Errorf("a tag of nobody known: %+v", d)
		}
	})
}

// A view that arrives with the sync counts before the balancer says that it is ready.
func TestReadyTakesTheSyncedView(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		g := newGossip()
		b := newBench(t, g)
		b.silent("c:80")
		g.view = &cluster.View{Nodes: []cluster.Node{at("c", "c", 1, cluster.Up)}}
		close(g.synced)
		b.run()
		if b.fleet.Snapshot().Ready {
			t.Error("ready with a comet that was not checked")
		}
		b.after(2 * time.Second)
		b.want("c:80", lifecycle.Suspect)
		if d := b.owner(1); d.Reason != ReasonClientID {
			t.Errorf("%+v", d)
		}
	})
}

// Loads come with the gossip; placements count until then.
func TestLoadFromGossip(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		node := at("a", "a", 1, cluster.Up)
		node.Load = 7
		b, g := synced(t, node)
		b.fleet.Route(&RoutingKeys{Handshake: true})
		if n := b.fleet.Status()[0].Load.Sessions(); n != 8 {
			t.Errorf("load %d", n)
		}
		node.Load = 9
		g.setView(node)
		if n := b.fleet.Status()[0].Load.Sessions(); n != 9 {
			t.Errorf("load %d", n)
		}
		// Without gossip, the count of placements decays.
		b.comet("a:80").Load.placed.Add(100)
		b.after(20 * time.Second)
		if n := b.fleet.Status()[0].Load.Sessions(); n != 9 {
			t.Errorf("load %d", n)
		}
	})
}

func TestStatusAndMetrics(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b, _ := synced(t, at("a", "a", 1, cluster.Up), at("b", "b", 2, cluster.Leaving))
		b.after(time.Second)
		s := b.fleet.Status()
		if len(s) != 2 || s[0].Name != "a" || !s[0].Is(lifecycle.Healthy) || s[0].Reason != lifecycle.CauseAnswers || s[0].Tag != testTag(1) ||
			s[0].URL != "http://a/cometd" || !s[0].Gossips || s[0].Since.IsZero() || !s[1].Is(lifecycle.Draining) || s[1].Reason != lifecycle.CauseGoodbye {
			t.Errorf("%+v", s)
		}
		want := map[string]float64{"healthy": 1, "draining": 1, "a healthy": 1, "b draining": 1}
		for _, none := range []string{"", "unknown", "suspect", "full", "down"} {
			want[none] = 0
		}
		if got := gathered(t, collector{b.fleet}); !maps.Equal(got, want) {
			t.Errorf("%v", got)
		}
	})
}

// Requests, refusals, views and checks at once: for the race detector. At the end
// everything is as the last word says.
func TestFleetConcurrently(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		up := []cluster.Node{at("a", "a", 1, cluster.Up), at("b", "b", 2, cluster.Up), at("c", "c", 3, cluster.Up)}
		b, g := synced(t, up...)
		var wg sync.WaitGroup
		for i := range 4 {
			wg.Go(func() {
				for n := range 300 {
					d := b.fleet.Route(&RoutingKeys{Handshake: n%2 == 0, IP: testIP(n)})
					if d.Comet != nil {
						d.Comet.Load.Busy.Add(1)
						if n%50 == i {
							b.fleet.ReportRefused(d.Comet)
						}
						b.fleet.ReportAnswer(d.Comet)
						d.Comet.Load.Busy.Add(-1)
					}
					b.fleet.Status()
				}
			})
		}
		wg.Go(func() {
			for i := range 30 {
				views := slices.Clone(up)
				views[i%3].State = []cluster.State{cluster.Leaving, cluster.Failed, cluster.Left}[i/3%3]
				g.views <- &cluster.View{Nodes: views}
			}
		})
		wg.Wait()
		g.setView(up...)
		b.after(10 * time.Second)
		for _, addr := range []string{"a:80", "b:80", "c:80"} {
			b.want(addr, lifecycle.Healthy)
		}
		if n := len(b.fleet.Snapshot().Comets); n != 3 {
			t.Errorf("%d comets", n)
		}
	})
}

// A removed comet's metrics are deleted, unless another incarnation has its name.
func TestMetricsForget(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b, g := synced(t, at("a", "a", 1, cluster.Up), at("b", "b", 2, cluster.Up))
		g.setView(at("a", "a", 1, cluster.Left), at("a", "a2", 3, cluster.Up), at("b", "b", 2, cluster.Left))
		if b.counts["a"] == nil || len(b.counts) != 1 {
			t.Errorf("%v", b.counts)
		}
	})
}
