package testenv

import (
	"os"
	"strings"
	"testing"
	"time"
)

// StrictVar names the variable that is 1 in the serial stage.
const StrictVar = "HALLEY_STRICT"

// Slack is by how much bounds are widened where tests of several packages share
// the processors.
const Slack = 4

// Bound returns the time that a test may assert: d in the serial strict stage,
// four times d otherwise.
func Bound(d time.Duration) time.Duration {
	if isStrict() {
		return d
	}
	return Slack * d
}

// Within fails the test if something took longer than [Bound] of limit.
func Within(tb testing.TB, what string, took, limit time.Duration) {
	tb.Helper()
	if took > Bound(limit) {
		tb.Errorf("%s took %v, beyond %v", what, took, Bound(limit))
	}
}

// Ratio is Bound for anything that is not a time: bytes, counts, quotients whose
// upper limit is asserted.
func Ratio(f float64) float64 {
	if isStrict() {
		return f
	}
	return Slack * f
}

// Clients returns how many clients a test should run: n, or an eighth of it (at least two) under the race
// detector, which makes each several times as expensive.
func Clients(n int) int { return scaleClients(n, Race) }

func scaleClients(n int, race bool) int {
	if race {
		return max(2, n/8)
	}
	return n
}

func isStrict() bool { return os.Getenv(StrictVar) == "1" }

func splitList(list string) []string {
	var names []string
	for name := range strings.SplitSeq(list, ",") {
		name = strings.TrimSpace(name)
		if name != "" {
			names = append(names, name)
		}
	}
	return names
}
