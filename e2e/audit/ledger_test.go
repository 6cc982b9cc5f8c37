//go:build e2e

package audit

import (
	"fmt"
	"io"
	"log"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/judge"
)

// ledger collects the evidence.
type ledger struct {
	trace    *log.Logger
	sessions atomic.Int64

	mu        sync.Mutex
	publishes map[string]judge.Publish
	positions []uint64 // that were confirmed
	callbacks map[string]judge.Callback
	restore   *judge.Restore
	waiting   map[[2]string]bool // callbacks and their subscriptions that no comet has confirmed yet
}

func newLedger(t *testing.T, seed uint64) *ledger {
	l := &ledger{
		trace:     log.New(io.Discard, "", log.Lmicroseconds),
		publishes: map[string]judge.Publish{}, callbacks: map[string]judge.Callback{}, waiting: map[[2]string]bool{},
	}
	if *traceDir != "" {
		file, err := os.Create(filepath.Join(*traceDir, fmt.Sprint("seed-", seed)))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { file.Close() })
		l.trace.SetOutput(file)
	}
	return l
}

// beginPublish returns the id of a new message, which is all of its data.
func (l *ledger) beginPublish(publisher string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	id := fmt.Sprint(publisher, "-", len(l.publishes))
	l.publishes[id] = judge.Publish{Began: time.Now()}
	return id
}

// confirmPublish takes the position 0 from a publisher that is told none.
func (l *ledger) confirmPublish(id string, position uint64) {
	l.trace.Println("confirmed", id, position)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.publishes[id] = judge.Publish{Began: l.publishes[id].Began, Confirmed: true, Position: position, ConfirmedAt: time.Now()}
	if position > 0 {
		l.positions = append(l.positions, position)
	}
}

func (l *ledger) noteRestore(r judge.Restore) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.restore = &r
}

// highestPosition returns the highest position that was confirmed, or 0.
func (l *ledger) highestPosition() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Max(append(slices.Clone(l.positions), 0))
}

// pastPosition returns a position in the middle of the log, or 0 if none is known.
func (l *ledger) pastPosition() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.positions) == 0 {
		return 0
	}
	return l.positions[len(l.positions)/2]
}

func (l *ledger) addSubscription(callback string, s judge.Subscription) {
	l.trace.Println(callback, "wants", s)
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.callbacks[callback]
	c.Name, c.Subscriptions = callback, append(c.Subscriptions, s)
	l.callbacks[callback], l.waiting[[2]string{callback, s.Name}] = c, true
}

func (l *ledger) confirmSubscription(callback, subscription string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.waiting, [2]string{callback, subscription})
}

func (l *ledger) checkSubscribed() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.waiting) > 0 {
		return fmt.Errorf("not yet: %v", slices.Collect(maps.Keys(l.waiting)))
	}
	return nil
}

func (l *ledger) addEvent(callback string, e judge.Event) {
	l.trace.Println(callback, "got", e.Channel, e.ID, e.Gap)
	l.mu.Lock()
	defer l.mu.Unlock()
	e.At = time.Now()
	c := l.callbacks[callback]
	c.Name, c.Events = callback, append(c.Events, e)
	l.callbacks[callback] = c
}

// snapshot returns all evidence but the log.
func (l *ledger) snapshot() judge.Run {
	l.mu.Lock()
	defer l.mu.Unlock()
	run := judge.Run{Publishes: maps.Clone(l.publishes), Restore: l.restore}
	for _, name := range slices.Sorted(maps.Keys(l.callbacks)) {
		run.Callbacks = append(run.Callbacks, l.callbacks[name])
	}
	return run
}
