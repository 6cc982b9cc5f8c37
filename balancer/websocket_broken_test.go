package balancer

import (
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/sticky"
)

func TestProberSharesOnlyResultsThatApply(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		var p prober
		outcomes := make(chan probeOutcome)
		probe := func() probeResult {
			began := time.Now()
			outcome := <-outcomes
			return probeResult{outcome: outcome, began: began, ended: time.Now()}
		}
		results := make(chan probeOutcome, 10)
		ask := func(opened time.Time) {
			time.Sleep(time.Millisecond)
			p.ask(probeQuery{opened: opened, asked: time.Now(), done: func(r probeResult) { results <- r.outcome }}, probe)
			synctest.Wait()
		}
		expect := func(step string, want ...probeOutcome) {
			t.Helper()
			synctest.Wait()
			if len(results) != len(want) {
				t.Fatalf("%s: %d queries were answered, want %d", step, len(results), len(want))
			}
			for _, outcome := range want {
				if got := <-results; got != outcome {
					t.Errorf("%s: got the outcome %d, want %d", step, got, outcome)
				}
			}
		}

		opened := time.Now()
		ask(opened)
		ask(opened)
		outcomes <- probeResponded
		expect("a response does not apply to a later end", probeResponded)
		ask(opened)
		outcomes <- probeDead
		expect("a death applies to all that wait", probeDead, probeDead)
		ask(opened)
		expect("a death is remembered", probeDead)

		ask(time.Now())
		expect("a death does not apply to a newer WebSocket")
		outcomes <- probeDead
		expect("the newer WebSocket has its own probe", probeDead)

		time.Sleep(deathMemory)
		ask(opened)
		outcomes <- probeResponded
		expect("a death is forgotten", probeResponded)
	})
}

// A distant server, or a busy machine, always uses up the first attempt's time.
func TestProbeRepeatsItsFirstBrokenAttempt(t *testing.T) {
	t.Parallel()
	slow, reset, refused := os.ErrDeadlineExceeded, syscall.ECONNRESET, syscall.ECONNREFUSED
	for _, c := range []struct {
		attempts []error
		want     probeOutcome
	}{
		{[]error{nil}, probeResponded},
		{[]error{reset, nil}, probeResponded},
		{[]error{slow, reset, nil}, probeResponded},
		{[]error{refused}, probeDead},
		{[]error{slow, refused}, probeDead},
		{[]error{reset, reset}, probeDead},
		{[]error{reset, slow}, probeDead},
		{[]error{slow, reset, reset}, probeDead},
		{[]error{slow, slow}, probeInconclusive},
	} {
		sent := 0
		got, _ := attemptProbe(func(time.Duration) (sticky.Tag, error) {
			sent++
			return "", c.attempts[min(sent, len(c.attempts))-1]
		})
		if got != c.want || sent != len(c.attempts) {
			t.Errorf("%v: got the outcome %d after %d attempts, want %d after all", c.attempts, got, sent, c.want)
		}
	}
}
