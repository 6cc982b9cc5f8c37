package proc

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// machine is a lock that all test binaries share while they run, and that [NeedMachine] takes for one test.
type machine struct {
	dir    string
	unlock func() // nil while this binary does not hold the lock
}

const (
	machineFile = "halley-e2e-machine.lock"
	queueFile   = "halley-e2e-machine-queue.lock"
)

// thisMachine is used only by TestMain and by tests that are not parallel.
var thisMachine = &machine{dir: os.TempDir()}

// NeedMachine waits until no other package runs end-to-end tests, and keeps them waiting until the test ends. It is
// for a test that demands continued sessions: a move has seven real seconds, which a busy machine can use up.
//
// Call it first in the test's own function, where .ci/run looks for it in order to run such tests after the others.
// The test cannot be parallel, but its subtests can.
func NeedMachine(t *testing.T) {
	t.Helper()
	if err := thisMachine.relock(syscall.LOCK_EX); err != nil {
		t.Fatalf("take the machine: %v", err)
	}
	t.Cleanup(func() {
		if err := thisMachine.relock(syscall.LOCK_SH); err != nil {
			t.Errorf("share the machine again: %v", err)
		}
	})
}

// relock gives up the lock, and waits for it again. Those who wait form a queue, because the kernel would let one sharer
// after another pass a test that wants the lock for itself.
func (m *machine) relock(how int) error {
	if m.unlock != nil {
		m.unlock()
		m.unlock = nil
	}
	leaveQueue, err := Lock(filepath.Join(m.dir, queueFile))
	if err != nil {
		return err
	}
	defer leaveQueue()
	m.unlock, err = lock(filepath.Join(m.dir, machineFile), how)
	return err
}
