package testenv

import (
	"os"
	"strings"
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

// virtualOnly has the names of the tests that have called NeedVirtualTime as its keys.
var virtualOnly sync.Map

// NeedVirtualTime exempts a test and its subtests from [AllowSockets]. Call it before [Run] in a test that waits
// for long, asserts exact times, or uses [Network].
func NeedVirtualTime(t *testing.T) {
	virtualOnly.Store(t.Name(), true)
	t.Cleanup(func() { virtualOnly.Delete(t.Name()) })
}

func needsVirtualTime(t *testing.T) bool {
	name := ""
	for level := range strings.SplitAfterSeq(t.Name(), "/") {
		name += level
		if _, found := virtualOnly.Load(strings.TrimSuffix(name, "/")); found {
			return true
		}
	}
	return false
}
