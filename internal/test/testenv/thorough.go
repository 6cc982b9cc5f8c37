package testenv

import (
	"os"
	"strings"
	"sync"
	"testing"
)

// ThoroughVar names the variable that is "on" in the stages of CI in which tests may take their time.
const ThoroughVar = "HALLEY_TEST_THOROUGH"

// Thorough reports whether [ThoroughVar] is on.
func Thorough() bool { return os.Getenv(ThoroughVar) == "on" }

// NeedRealTime skips the test unless [ThoroughVar] is on. It is for a test of the kernel, an event loop or a process
// that depends on a real timeout.
func NeedRealTime(tb testing.TB) {
	tb.Helper()
	if !Thorough() {
		tb.Skipf("skipped: depends on real time; set %s=on to run it", ThoroughVar)
	}
}

// Rounds returns how often a test repeats a random or racy scenario: many times if [ThoroughVar] is on, and otherwise few.
func Rounds(few, many int) int {
	if Thorough() {
		return many
	}
	return few
}

// SimulationsVar names the variable that is "on" in the stage of CI that runs the long simulations.
const SimulationsVar = "HALLEY_TEST_SIMULATIONS"

// LongSimulation skips the test unless [SimulationsVar] is on. It is for a test, usually in virtual time, that computes for more than
// about a third of a second, and whose feature has a shorter test too. Call it first in the test's own function, where
// .ci/run looks for it.
func LongSimulation(tb testing.TB) {
	tb.Helper()
	if os.Getenv(SimulationsVar) != "on" {
		tb.Skipf("skipped: a long simulation; set %s=on to run it", SimulationsVar)
	}
}

// socketsAllowed is written only before the tests begin.
var socketsAllowed bool

// AllowSockets makes [Run] use real sockets and real time if [ThoroughVar] is on. The balancer's TestMain calls it, because
// virtual time bypasses the fast path.
func AllowSockets() { socketsAllowed = true }

// virtualOnly has the names of the tests that have called NeedVirtualTime as its keys.
var virtualOnly sync.Map

// NeedVirtualTime exempts a test from [AllowSockets], because it waits for long, asserts exact times or uses [Network].
// That applies to its subtests too. A run on real sockets skips such a test, except under the race detector.
// The test should not be parallel: it computes without a pause, and would starve the tests of the event loops beside it.
func NeedVirtualTime(t *testing.T) {
	t.Helper()
	if onSockets() && !Race {
		t.Skipf("skipped: runs only in virtual time, without %s", ThoroughVar)
	}
	virtualOnly.Store(t.Name(), true)
	t.Cleanup(func() { virtualOnly.Delete(t.Name()) })
}

func onSockets() bool { return socketsAllowed && Thorough() }

// runsOnSockets reports whether Run gives a test real sockets and real time.
func runsOnSockets(t *testing.T) bool {
	names := strings.Split(t.Name(), "/")
	for depth := range names {
		if _, isExempt := virtualOnly.Load(strings.Join(names[:depth+1], "/")); isExempt {
			return false
		}
	}
	return onSockets()
}
