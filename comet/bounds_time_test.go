//go:build bounds && full

package comet

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// A broadcast costs the comet little more than it costs a bare loop, and is there
// about as soon.
func TestBroadcastBound(t *testing.T) {
	if testenv.Race {
		t.Skip("the race detector has costs of its own")
	}
	bounds := []float64{testenv.Ratio(1.2), testenv.Ratio(1.5)}
	medians := testenv.Settle(5, 25, bounds, steadyPairs(t, 40))
	for i, what := range []string{"CPU for a million deliveries", "p99"} {
		t.Logf("%s: %.2f of the bare loop's", what, medians[i])
		if medians[i] > bounds[i] {
			t.Errorf("%s: %.2f of the bare loop's, beyond %.2f", what, medians[i], bounds[i])
		}
	}
}

// One subscriber of 1,000 that does not read delays the others by nothing: p99 of
// their deliveries is within 1.5 times that without it.
func TestFrozenSubscriberBound(t *testing.T) {
	n := testenv.Clients(1000)
	const messages, every = 100, 20 * time.Millisecond
	p := startProcess(t, "comet")
	p99 := func(frozen bool) time.Duration {
		c := gather(t, p.port, n, true)
		defer c.leave()
		if frozen {
			c.freeze()
		}
		c.steadily(p, messages/5, every) // warms up
		return c.steadily(p, messages, every).p99
	}
	bound := testenv.Ratio(1.5)
	ratio := testenv.Settle(3, 21, []float64{bound}, func() []float64 {
		without, with := p99(false), p99(true)
		t.Logf("p99 %v with one that is frozen, %v without it", with, without)
		return []float64{float64(with) / float64(without)}
	})[0]
	if ratio > bound {
		t.Errorf("p99 is %.2f times that without it, beyond %.2f", ratio, bound)
	}
}

func TestFrozenReaderBound(t *testing.T) {
	testenv.Within(t, "a message beside a frozen reader", testFrozenReader(t), 500*time.Millisecond)
}
