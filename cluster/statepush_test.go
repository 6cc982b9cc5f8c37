package cluster

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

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
