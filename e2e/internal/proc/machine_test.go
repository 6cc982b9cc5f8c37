package proc

import (
	"errors"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// canLock reports whether another test binary would get a lock at once.
func canLock(t *testing.T, file string, how int) bool {
	t.Helper()
	unlock, err := lock(filepath.Join(thisMachine.dir, file), how|syscall.LOCK_NB)
	if err == nil {
		unlock()
	} else if !errors.Is(err, syscall.EWOULDBLOCK) {
		t.Fatal(err)
	}
	return err == nil
}

func TestNeedMachineKeepsOtherBinariesOut(t *testing.T) {
	former := thisMachine
	thisMachine = &machine{dir: t.TempDir()}
	defer func() { thisMachine = former }()
	if err := thisMachine.relock(syscall.LOCK_SH); err != nil {
		t.Fatal(err)
	}
	t.Run("alone", func(t *testing.T) {
		NeedMachine(t)
		if canLock(t, machineFile, syscall.LOCK_SH) {
			t.Error("another binary can begin its tests, want it to wait")
		}
	})
	if canShare, canTake := canLock(t, machineFile, syscall.LOCK_SH), canLock(t, machineFile, syscall.LOCK_EX); !canShare || canTake {
		t.Errorf("afterwards, another binary can share the machine: %t, want true; and take it: %t, want false", canShare, canTake)
	}
	thisMachine.unlock()
}

func TestNobodyPassesATestThatWaitsForTheMachine(t *testing.T) {
	former := thisMachine
	thisMachine = &machine{dir: t.TempDir()}
	defer func() { thisMachine = former }()
	if err := thisMachine.relock(syscall.LOCK_SH); err != nil {
		t.Fatal(err)
	}
	waiting := &machine{dir: thisMachine.dir}
	taken := make(chan error, 1)
	go func() { taken <- waiting.relock(syscall.LOCK_EX) }()
	testenv.Until(t, Patience, "the queue is held", func() bool { return !canLock(t, queueFile, syscall.LOCK_EX) })
	thisMachine.unlock()
	if err := testenv.Receive(t, Patience, "the machine is taken", taken); err != nil {
		t.Fatal(err)
	}
	waiting.unlock()
}
