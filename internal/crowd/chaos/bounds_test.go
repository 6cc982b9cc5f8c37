//go:build bounds

package chaos

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// between is the timeCheck for a quiet machine.
func between(t *testing.T, what string, ms float64, least, slack time.Duration) {
	t.Helper()
	if most := least + testenv.Bound(slack); ms < toMillis(least) || ms > toMillis(most) {
		t.Errorf("%s: %.1f ms, want %v to %v", what, ms, least, most)
	}
}

func TestDelaysBound(t *testing.T) { testDelays(t, between) }

func TestWhatWaitsForAStalledServerIsLateBound(t *testing.T) {
	testWhatWaitsForAStalledServerIsLate(t, between)
}

func TestWhoIsSentAwayBound(t *testing.T) { testWhoIsSentAway(t, between) }

func TestAPublisherIsSentAwayBound(t *testing.T) { testAPublisherIsSentAway(t, between) }

func TestFramesComeDuringAPauseBound(t *testing.T) { testFramesComeDuringAPause(t, between) }

func TestWhoIsBackIsHeldBound(t *testing.T) { testWhoIsBackIsHeld(t, between) }
