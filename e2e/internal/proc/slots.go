package proc

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// machineSlots are shared with all test binaries on this machine. They are nil unless [MainWithSlots] runs the tests.
var machineSlots *slots

// MainWithSlots is [Main] for a package whose tests start browsers, JVMs or Node. Only a few such tests run at a time on
// the whole machine: each waits for a slot before it starts its first process, and keeps the slot until it ends.
//
// That first process may be one of ours. So the test waits while it has no session that could expire meanwhile.
func MainWithSlots(m *testing.M) {
	machineSlots = newSlots(os.TempDir(), slotCount())
	// The slots take the place of -parallel. With both limits, tests that wait for a slot could keep the parallel
	// subtests of its holder from ever running.
	flag.Parse()
	if err := flag.Set("test.parallel", "1000"); err != nil {
		panic(err)
	}
	Main(m)
}

// slotCount is one for each processor, and one more because these tests also wait. Under the race detector they mostly
// compute.
func slotCount() int {
	if testenv.Race {
		return runtime.GOMAXPROCS(0)
	}
	return runtime.GOMAXPROCS(0) + 1
}

// TakeSlot waits until the test has a slot. [Start] and package peer call it, so a test rarely has to. A parallel test
// must have called t.Parallel before, or it would keep the slot while it is paused.
//
// A test never needs a second slot: its subtests share the one that it has. The subtests of a test without a slot
// each take their own. A test that has called [ChangesInterfaces] needs none, because it is the only one of its kind,
// and because the holders of all slots may be waiting for it.
func TakeSlot(tb testing.TB) {
	tb.Helper()
	if machineSlots == nil {
		tb.Fatal("a package whose tests start browsers, JVMs or Node needs a TestMain that calls proc.MainWithSlots")
	}
	if !changing.Load() {
		machineSlots.take(tb)
	}
}

// slots are locked files in a directory. The kernel frees those of a test binary that has died.
type slots struct {
	dir   string
	count int

	mu      sync.Mutex
	holders map[string]*slot // guarded by mu; by the name of the test
}

// slot belongs to a test and to its subtests, which may still be waiting for it.
type slot struct {
	// await returns the function that frees the slot. Only its first call takes one.
	await    func() (free func(), err error)
	users    int         // guarded by slots.mu
	isLocked atomic.Bool // await has returned
}

func newSlots(dir string, count int) *slots {
	return &slots{dir: dir, count: count, holders: map[string]*slot{}}
}

func (s *slots) take(tb testing.TB) {
	tb.Helper()
	own, isNew := s.join(tb.Name())
	free, err := own.await()
	if err != nil {
		tb.Fatalf("take a slot: %v", err)
	}
	own.isLocked.Store(true)
	if isNew {
		tb.Cleanup(func() {
			if isLast := s.leave(tb.Name()); isLast {
				free()
			}
		})
	}
}

// join returns the slot of a test, and reports whether the test asks for the first time.
func (s *slots) join(test string) (own *slot, isNew bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if known := s.holders[test]; known != nil {
		return known, false
	}
	own = &slot{await: sync.OnceValues(s.lockAny)}
	for holder, held := range s.holders {
		// A subtest may also start a process in the name of its parent. The parent must not wait for the slot of another
		// subtest then, which may be waiting for this one to end.
		isParent := strings.HasPrefix(test, holder+"/")
		isRunningSubtest := strings.HasPrefix(holder, test+"/") && held.isLocked.Load()
		if isParent || isRunningSubtest {
			own = held
		}
	}
	own.users++
	s.holders[test] = own
	return own, true
}

// leave reports whether the test was the last user of its slot.
func (s *slots) leave(test string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	own := s.holders[test]
	delete(s.holders, test)
	own.users--
	return own.users == 0
}

// lockAny locks the first file that becomes free. The kernel cannot wait for one of several, so the head of a queue polls.
func (s *slots) lockAny() (unlock func(), err error) {
	leaveQueue, err := Lock(filepath.Join(s.dir, "halley-e2e-slots.lock"))
	if err != nil {
		return nil, err
	}
	defer leaveQueue()
	for pace := time.Tick(20 * time.Millisecond); ; <-pace {
		for i := range s.count {
			unlock, err = lock(filepath.Join(s.dir, fmt.Sprintf("halley-e2e-slot-%d.lock", i)), syscall.LOCK_EX|syscall.LOCK_NB)
			if !errors.Is(err, syscall.EWOULDBLOCK) {
				return unlock, err
			}
		}
	}
}
