package testenv

import (
	"testing"
	"time"
)

// Until waits for a condition that nothing announces, and fails the test if patience runs out first. The
// failure includes what the functions in state then return.
func Until(tb testing.TB, patience time.Duration, what string, holds func() bool, state ...func() string) {
	tb.Helper()
	for began := time.Now(); ; time.Sleep(pollPause(time.Since(began))) {
		late := time.Since(began) > patience // before the look, so that a stall during it does not count
		if holds() {
			return
		}
		if late {
			break
		}
	}
	for _, describe := range state {
		what += "\n" + describe()
	}
	tb.Fatalf("waited %v in vain: %s", patience, what)
}

// pollPause grows with the time waited, because a condition may be costly and virtual time may pass by the minute.
func pollPause(waited time.Duration) time.Duration { return max(2*time.Millisecond, waited/50) }

// Receive waits for a value from a channel, or for its close, and fails the test if patience runs out first.
func Receive[T any](tb testing.TB, patience time.Duration, what string, from <-chan T) (v T) {
	tb.Helper()
	select {
	case v = <-from:
	case <-time.After(patience):
		tb.Fatalf("waited %v in vain: %s", patience, what)
	}
	return v
}
