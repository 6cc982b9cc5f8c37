package proc

import (
	"errors"
	"path/filepath"
	"syscall"
	"testing"
)

// canLock reports whether another test binary would get the lock of the machine at once.
func canLock(t *testing.T, how int) bool {
	t.Helper()
	unlock, err := lock(filepath.Join(thisMachine.dir, "halley-e2e-machine.lock"), how|syscall.LOCK_NB)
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
		if canLock(t, syscall.LOCK_SH) {
			t.Error("another binary can begin its tests, want it to wait")
		}
	})
	if canShare, canTake := canLock(t, syscall.LOCK_SH), canLock(t, syscall.LOCK_EX); !canShare || canTake {
		t.Errorf("afterwards, another binary can share the machine: %t, want true; and take it: %t, want false", canShare, canTake)
	}
	thisMachine.unlock()
}
