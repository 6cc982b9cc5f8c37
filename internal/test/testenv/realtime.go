package testenv

import (
	"os"
	"sync"
	"testing"
)

// SocketsVar names the variable that is "on" in the stages of CI that may wait in real time.
const SocketsVar = "HALLEY_TEST_SOCKETS"

func wantsSockets() bool { return os.Getenv(SocketsVar) == "on" }

// NeedRealTime skips the test unless [SocketsVar] is on. It is for a test of the kernel, an event loop or a process
// that has to wait until a real timeout runs out.
func NeedRealTime(tb testing.TB) {
	tb.Helper()
	if !wantsSockets() {
		tb.Skipf("skipped: waits in real time; set %s=on to run it", SocketsVar)
	}
}

// socketsAllowed is written only before the tests begin.
var socketsAllowed bool

// AllowSockets makes [Run] use real sockets and real time if [SocketsVar] is on. The balancer's TestMain calls it, because
// virtual time bypasses the fast path.
func AllowSockets() { socketsAllowed = true }

// virtualOnly has the tests that have called NeedVirtualTime as its keys.
var virtualOnly sync.Map

// NeedVirtualTime exempts a test from [AllowSockets], because it waits for long, asserts exact times or uses [Network].
// Call it before [Run], in place of t.Parallel. A run on real sockets repeats such a test only for the race detector.
func NeedVirtualTime(t *testing.T) {
	t.Helper()
	if onSockets() && !Race {
		t.Skipf("skipped: runs only in virtual time, without %s", SocketsVar)
	}
	Heavy(t)
	virtualOnly.Store(t, true)
	t.Cleanup(func() { virtualOnly.Delete(t) })
}

func onSockets() bool { return socketsAllowed && wantsSockets() }

// runsOnSockets reports whether Run gives a test real sockets and real time.
func runsOnSockets(t *testing.T) bool {
	_, exempt := virtualOnly.Load(t)
	return onSockets() && !exempt
}
