package proc

import (
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// wantTaken counts the slots that another test binary would find locked.
func wantTaken(t *testing.T, s *slots, want int) {
	t.Helper()
	got := 0
	for i := range s.count {
		unlock, err := lock(filepath.Join(s.dir, fmt.Sprintf("halley-e2e-slot-%d.lock", i)), syscall.LOCK_EX|syscall.LOCK_NB)
		if err != nil {
			got++
			continue
		}
		unlock()
	}
	if got != want {
		t.Errorf("got %d slots that are taken, want %d", got, want)
	}
}

func TestATestAndItsSubtestsShareOneSlot(t *testing.T) {
	s := newSlots(t.TempDir(), 3)
	t.Run("the parent asks first", func(t *testing.T) {
		s.take(t)
		s.take(t)
		t.Run("subtest", func(t *testing.T) {
			s.take(t)
			wantTaken(t, s, 1)
		})
		wantTaken(t, s, 1)
	})
	t.Run("the subtest asks first", func(t *testing.T) {
		parent := t
		t.Run("subtest", func(t *testing.T) {
			s.take(t)
			s.take(parent)
			wantTaken(t, s, 1)
		})
		wantTaken(t, s, 1)
	})
	wantTaken(t, s, 0)
}

// Each test has slots of its own in the same directory, as if it were in another test binary.
func TestNoMoreTestsRunThanThereAreSlots(t *testing.T) {
	const count = 2
	dir := t.TempDir()
	var running, entered atomic.Int32
	var all sync.WaitGroup
	for i := range 3 * count {
		all.Go(func() {
			t.Run(fmt.Sprint(i), func(t *testing.T) {
				newSlots(dir, count).take(t)
				defer running.Add(-1)
				if got := running.Add(1); got > count {
					t.Errorf("got %d tests at a time, want at most %d", got, count)
				}
				entered.Add(1)
				testenv.Until(t, Patience, "all slots have been in use at once", func() bool { return entered.Load() >= count })
			})
		})
	}
	all.Wait()
}

// The holders of all slots may be waiting for the interfaces, to start a browser.
func TestWhoChangesInterfacesNeedsNoSlot(t *testing.T) {
	machineSlots = newSlots(t.TempDir(), 1)
	changing.Store(true)
	defer func() {
		machineSlots = nil
		changing.Store(false)
	}()
	TakeSlot(t)
	wantTaken(t, machineSlots, 0)
}
