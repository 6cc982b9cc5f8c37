package proc

import (
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
)

// Lock waits until no other process, and no other caller, has locked a file. It is made if need be.
func Lock(path string) (unlock func(), err error) { return lock(path, syscall.LOCK_EX) }

func lock(path string, how int) (unlock func(), err error) {
	f, err := os.Open(path) // it may be another user's
	if os.IsNotExist(err) {
		f, err = os.OpenFile(path, os.O_CREATE|os.O_RDONLY, 0o644)
		if err == nil {
			_ = f.Chmod(0o644) // Other users need the file whatever our umask is. It fails if one of them has just made it.
		}
	}
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), how); err != nil {
		f.Close()
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	return func() { f.Close() }, nil
}

// changing says that a test of this process has called [ChangesInterfaces].
var changing atomic.Bool

// ChangesInterfaces is called by a test that adds or removes network interfaces of this machine, at which Chromium
// fails its requests (ERR_NETWORK_CHANGED). It waits until no other such test runs, and none that has called
// [KeepsInterfaces], in any package. The test must not be parallel.
func ChangesInterfaces(tb testing.TB) {
	tb.Helper()
	lockInterfaces(tb, syscall.LOCK_EX)
	changing.Store(true)
	tb.Cleanup(func() { changing.Store(false) })
}

// KeepsInterfaces keeps other tests from changing the network interfaces until this one ends.
func KeepsInterfaces(tb testing.TB) {
	tb.Helper()
	TakeSlot(tb) // A test that still waits for a slot should not hold others up.
	if !changing.Load() {
		lockInterfaces(tb, syscall.LOCK_SH)
	}
}

func lockInterfaces(tb testing.TB, how int) {
	tb.Helper()
	unlock, err := lock(filepath.Join(os.TempDir(), "halley-e2e-interfaces.lock"), how)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(unlock)
}
