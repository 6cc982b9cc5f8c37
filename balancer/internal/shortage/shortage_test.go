package shortage

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestPortRangeIsReadOnceASecond(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		var ports, reads int
		count := newPortCounter(func() int { reads++; return ports })
		for i, step := range []struct {
			pause                  time.Duration
			ports, want, wantReads int
		}{
			{0, 100, 100, 1},
			{time.Second - 1, 200, 100, 1},
			{1, 200, 200, 2},
			{time.Second - 1, 300, 200, 2},
		} {
			time.Sleep(step.pause)
			ports = step.ports
			if got := count(); got != step.want || reads != step.wantReads {
				t.Errorf("step %d: got %d ports after %d reads, want %d after %d", i, got, reads, step.want, step.wantReads)
			}
		}
	})
}
