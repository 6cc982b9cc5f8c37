package fleet

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// An overloaded server may leave its checks unanswered before it sheds load with status 503.
func TestTimeoutsDoNotMakeServerErrorsLasting(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := newBench(t, nil, "http://c0:80", "http://c1:80 weight=0") // The second is no witness, so the first stays in service.
		b.run()
		busy := b.comet("c0:80")
		hasOnlyBriefErrors := func() bool {
			b.fleet.mu.Lock()
			defer b.fleet.mu.Unlock()
			return busy.hasOnlyBriefErrors()
		}
		b.fails("c0:80", errSilent)
		b.after(evidenceTime)
		b.fails("c0:80", responds(healthcheck.Unavailable))
		b.after(briefErrorTime - time.Second)
		if !hasOnlyBriefErrors() {
			t.Error("status 503 counts after 2 s, want it to count only after 3 s")
		}
		b.after(briefErrorTime)
		if hasOnlyBriefErrors() {
			t.Error("status 503 does not count after 5 s, want it to count after 3 s")
		}
	})
}
