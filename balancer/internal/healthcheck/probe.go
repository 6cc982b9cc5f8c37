package healthcheck

import (
	"context"
	"sync"
	"time"
)

// A health page that fails does not tell a dead server from one that merely reports a dependency as unavailable. The
// Bayeux endpoint does, so it gets a Connect check too, which is called the probe.

// PageError is the error of an HTTP check.
type PageError struct {
	Endpoint Symptom // of the probe
	Err      error
}

func (e *PageError) Error() string { return e.Err.Error() }
func (e *PageError) Unwrap() error { return e.Err }

// endpointProbe is a probe that runs at most once, on a connection of its own.
type endpointProbe struct {
	// result runs the probe, or waits for it if it has begun.
	result func() (Symptom, Facts)

	timer  *time.Timer
	cancel context.CancelFunc
}

// scheduleProbe lets the probe begin by itself if the page is slow. Both then end within the time of one check.
func scheduleProbe(ctx context.Context, to Target, s Settings, dial Dial) *endpointProbe {
	ctx, cancel := context.WithCancel(ctx)
	to.Cookies = to.ProbeCookies
	result := sync.OnceValues(func() (Symptom, Facts) {
		c := newChecker(ctx, to, s.Path, dial)
		defer c.client.CloseIdleConnections()
		err := c.connect(to.WantsTag)
		c.cookies.noteResult(passes(err))
		if passes(err) {
			return NoSymptom, c.endpointFacts()
		}
		return symptomOf(Failed, c.withSymptom(err)), c.endpointFacts()
	})
	return &endpointProbe{result: result, timer: time.AfterFunc(s.Timeout/4, func() { result() }), cancel: cancel}
}

// stop returns once the probe can no longer use its cookies.
func (p *endpointProbe) stop() {
	p.cancel()
	if !p.timer.Stop() {
		p.result()
	}
}
