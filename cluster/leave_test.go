package cluster

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// A frozen process still accepts connections, so an exchange with it lasts until its timeout.
func TestStopDoesNotWaitForAFrozenMember(t *testing.T) {
	t.Parallel()
	for name, cause := range map[string]error{"with a goodbye": nil, "without one": ErrVanish} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				net := newNetwork(t)
				frozen := start(t, net, testConfig("frozen", "t1"))
				cfg := testConfig("a", "t1")
				cfg.Join = []string{frozen.Addr()}
				cfg.StreamTimeout = time.Minute
				a := start(t, net, cfg)
				allSee(a, frozen)
				net.hostOf(frozen.cfg).Freeze()
				a.awaitState(frozen, Failed)
				time.Sleep(2 * cfg.RejoinInterval) // Both the redialler and the rejoiner are waiting now.

				began := time.Now()
				a.endWith(cause)
				if took := time.Since(began); took > cfg.LeaveTimeout/2 {
					t.Errorf("the stop took %v, want at most %v", took, cfg.LeaveTimeout/2)
				}
				if n := a.counters.joinFailures.Load(); n != 0 {
					t.Errorf("the stop has counted %d failed joins, want none", n)
				}
			})
		})
	}
}

func TestNodeThatStopsWhileJoiningSaysGoodbye(t *testing.T) {
	t.Parallel()
	for _, latency := range []time.Duration{time.Millisecond, 150 * time.Millisecond} {
		t.Run(latency.String(), func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				net := newNetwork(t)
				net.SetLatency(latency)
				seed := start(t, net, testConfig("seed", "t1"))
				cfg := testConfig("a", "t1")
				cfg.Join = []string{seed.Addr()}
				line := net.hostOf(seed.cfg).With(net.hostOf(cfg))
				line.Freeze()
				a := start(t, net, cfg)
				time.Sleep(time.Second) // It has sent its state, and knows nobody yet.

				time.AfterFunc(100*time.Millisecond, line.Heal)
				a.end()
				seed.awaitState(a, Left)
			})
		})
	}
}
