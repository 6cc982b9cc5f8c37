package comet

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestFrameIsAsOldAsTheReadsThatItMayHaveWaitedFor(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		reads       int // The frames of each take a second.
		wasAll      bool
		pause, want time.Duration
	}{
		"reads that took all input": {reads: 3, wasAll: true, want: time.Second},
		"reads that left some":      {reads: 3, want: 3 * time.Second},
		"input that never pauses":   {reads: 11, want: time.Second},
		"a pause":                   {reads: 3, pause: 2 * burstGap},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				var k socket
				for range c.reads {
					b := k.continueBurst()
					time.Sleep(time.Second)
					b.waited = time.Now()
					k.OnInputPause(c.wasAll)
				}
				time.Sleep(c.pause)
				if got := time.Since(k.continueBurst().readable); got != c.want {
					t.Errorf("the next frame counts as %v old, want %v", got, c.want)
				}
			})
		})
	}
}
