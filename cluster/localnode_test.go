package cluster

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestAnnounce(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		s := newLocalNode(tableNode("a", "1", 1))
		ctx, cancel := context.WithCancel(t.Context())
		type told struct {
			at time.Duration
			status
		}
		var all []told
		began := time.Now()
		done := make(chan struct{})
		go func() {
			defer close(done)
			s.announceChanges(ctx, time.Second, func() {
				n, err := decodeMeta(s.takeMeta())
				if err != nil {
					t.Error(err)
				}
				all = append(all, told{time.Since(began), status{n.State, n.Load}})
			})
		}()
		load := func(n int) { s.updateStatus(func(s *status) { s.load = n }) }
		for i := range 40 { // 2 seconds of steady change
			load(i + 1)
			time.Sleep(50 * time.Millisecond)
		}
		time.Sleep(100 * time.Millisecond)
		s.updateStatus(func(s *status) { s.state = Leaving })
		time.Sleep(1500 * time.Millisecond)
		load(40) // no change
		load(41)
		synctest.Wait()
		load(40) // taken back while it waited for its turn
		time.Sleep(5 * time.Second)
		cancel()
		<-done

		want := []told{
			{0, status{Up, 1}},
			{time.Second, status{Up, 20}},
			{2 * time.Second, status{Up, 40}},
			{2100 * time.Millisecond, status{Leaving, 40}},
			{3100 * time.Millisecond, status{Leaving, 40}},
		}
		if len(all) != len(want) {
			t.Fatalf("told %v\nwant %v", all, want)
		}
		for i, w := range want {
			got := all[i]
			// The change and the timer of one instant come in any order.
			if got.at != w.at || got.state != w.state || got.load < w.load || got.load > w.load+1 {
				t.Errorf("told %v, want %v", got, w)
			}
		}
	})
}

func TestStateThatLeavesWithALoadIsRepeated(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		local := newLocalNode(tableNode("a", "1", 1))
		local.updateStatus(func(s *status) { s.load = 1 })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		announcements := 0
		local.announceChanges(ctx, time.Second, func() {
			local.updateStatus(func(s *status) { s.state = Leaving })
			local.takeMeta()
			announcements++
		})
		if announcements != 2 {
			t.Errorf("the state was announced %d times, want twice", announcements)
		}
	})
}

// The node neither gossips nor probes in this test, so none of its broadcasts is sent.
func TestStateArrivesAlthoughItsBroadcastIsLost(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		net := newNetwork(t)
		startSilent := func(name string, join ...string) *node {
			cfg := testConfig(name, "t1")
			cfg.Join = join
			cfg.GossipInterval, cfg.ProbeInterval, cfg.SyncInterval = 1000*time.Hour, 1000*time.Hour, 1000*time.Hour
			n := start(t, net, cfg)
			wait(t, "the first view", n.Synced())
			return n
		}
		b, c, frozen := startSilent("b"), startSilent("c"), startSilent("frozen")
		a := startSilent("a", frozen.Addr(), b.Addr(), c.Addr())
		for _, other := range []*node{b, c, frozen} {
			other.awaitState(a, Up)
			a.awaitState(other, Up)
		}
		net.hostOf(frozen.cfg).Freeze()
		defer net.Heal()

		for _, want := range []State{Leaving, Up} {
			a.SetState(want)
			time.Sleep(20 * time.Millisecond)
			for _, other := range []*node{b, c} {
				if got, _ := find(other.View(), "a", "t1"); got.State != want {
					t.Errorf("%s sees the node as %v, want %v", other.cfg.Name, got.State, want)
				}
			}
		}
	})
}
