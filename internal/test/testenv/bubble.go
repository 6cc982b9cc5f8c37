package testenv

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
)

// Bubble runs test in virtual time. Use it in place of [synctest.Test].
//
// Under the race detector, the process has one processor meanwhile. Go 1.26 gives all timers of a bubble one context
// of the detector, and two goroutines that read due timers at the same moment corrupt it, which crashes the process
// (go.dev/issue/78156). Races are still found: the detector looks for missing synchronization, not for overlap in time.
func Bubble(t *testing.T, test func(*testing.T)) {
	t.Helper()
	if Race {
		defer useOneProcessor()()
	}
	synctest.Test(t, test) //nolint:forbidigo // the one place
}

// bubbles counts the bubbles that are running.
var bubbles struct {
	sync.Mutex
	running    int
	processors int // before the first one began
}

func useOneProcessor() (release func()) {
	bubbles.Lock()
	defer bubbles.Unlock()
	if bubbles.running == 0 {
		bubbles.processors = runtime.GOMAXPROCS(1)
	}
	bubbles.running++
	return func() {
		bubbles.Lock()
		defer bubbles.Unlock()
		bubbles.running--
		if bubbles.running == 0 {
			runtime.GOMAXPROCS(bubbles.processors)
		}
	}
}
