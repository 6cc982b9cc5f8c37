package limit

import (
	"testing"
	"time"
)

func TestInsistingGetsASecondOfWorkIn(t *testing.T) {
	for name, c := range map[string]struct {
		latency, silence time.Duration
		wantHeld         int // 0 means as many as without insisting
	}{
		"a quick server":        {latency: 15 * time.Millisecond, wantHeld: 534}, // It is assumed to have 8 workers.
		"a slow server":         {latency: 600 * time.Millisecond},
		"a server that is gone": {latency: 15 * time.Millisecond, silence: time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, l *Places) {
				newServer(1, c.latency).serve(l.Reserve(0))
				var crowd []*Place
				for address := range uint64(1000) {
					crowd = append(crowd, l.Reserve(address))
				}
				time.Sleep(c.silence)
				l.review()
				want := max(c.wantHeld, l.Status().Held)
				for _, p := range crowd {
					p.Insist()
				}
				if got := l.Status().Held; got != want {
					t.Errorf("%d requests are in progress, want %d", got, want)
				}
				for _, p := range crowd {
					p.End(Unknown)
				}
			})
		})
	}
}

func TestHangingLoginsThatHaveInsistedKeepNobodyOut(t *testing.T) {
	run(t, func(t *testing.T, l *Places) {
		newServer(1, 5*time.Millisecond).serve(l.Reserve(0))
		for range 1000 {
			l.Reserve(1).Insist()
		}
		if l.Reserve(2).IsWaiting() {
			t.Errorf("another address has to wait: %+v", l.Status())
		}
	})
}
