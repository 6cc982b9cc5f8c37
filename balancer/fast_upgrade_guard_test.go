package balancer

import (
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/net/workerpool"
)

// withoutWaitsInLoops makes the package's tests fail if a step of an upgrade waits in an event loop, where it would stall all
// clients of that loop. A wait that announces itself to its worker panics at once. Any other wait for a channel, a sync.Cond or a
// WaitGroup is found in the block profile at the end, if it has taken a millisecond.
type withoutWaitsInLoops struct{ *testing.M }

func (m withoutWaitsInLoops) Run() int {
	loopWorker = workerpool.Forbidding(func() { panic("a step of an upgrade waits in an event loop") })
	runtime.SetBlockProfileRate(int(time.Millisecond))
	status := m.M.Run()
	for _, stack := range blockedStacks() {
		isInUpgrade := slices.ContainsFunc(stack, func(function string) bool { return strings.HasPrefix(function, upgradeStepPrefix()) })
		if isForLock := strings.Contains(stack[0], "Mutex)"); isInUpgrade && !isForLock {
			fmt.Printf("--- FAIL: a step of an upgrade has waited in an event loop:\n\t%s\n", strings.Join(stack, "\n\t"))
			status = 1
		}
	}
	return status
}

// upgradeStepPrefix returns how the names of an upgrade's steps begin in a stack. It asks the runtime about one of them, so that
// the guard no longer compiles if their type is renamed without it.
func upgradeStepPrefix() string {
	step := runtime.FuncForPC(reflect.ValueOf((*loopUpgrade).admitAndSend).Pointer()).Name()
	return step[:strings.LastIndexByte(step, '.')+1]
}

// blockedStacks returns the functions of each stack in the block profile, the innermost first.
func blockedStacks() (stacks [][]string) {
	var records []runtime.BlockProfileRecord
	n, ok := runtime.BlockProfile(nil)
	for !ok {
		records = make([]runtime.BlockProfileRecord, n+100)
		n, ok = runtime.BlockProfile(records)
	}
	for _, record := range records[:n] {
		var stack []string
		for frames, more := runtime.CallersFrames(record.Stack()), true; more; {
			var frame runtime.Frame
			frame, more = frames.Next()
			stack = append(stack, frame.Function)
		}
		stacks = append(stacks, stack)
	}
	return stacks
}
