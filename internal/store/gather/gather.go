// Package gather lets many callers share one costly write.
//
// A [Queue] passes all that waits to one write. Callers that were answered together tend to come back together, and would settle
// into two groups that take turns. So the next write waits for them: at most as long as the last write took, and at most
// [MaxWait]. A lone caller never waits.
//
// A queue has a goroutine for each write that is under way. Its lock is a leaf.
package gather

import (
	"slices"
	"sync"
	"time"
)

// MaxWait is the longest time that a write waits for callers.
const MaxWait = 2 * time.Millisecond

// Size is that of some messages.
type Size struct{ Messages, Bytes int }

// Plus returns the sum of two sizes.
func (s Size) Plus(other Size) Size { return Size{s.Messages + other.Messages, s.Bytes + other.Bytes} }

// Fits reports whether the size is within a limit.
func (s Size) Fits(limit Size) bool { return s.Messages <= limit.Messages && s.Bytes <= limit.Bytes }

// Call is what one caller wants written.
type Call interface {
	Size() Size
	// IsAbandoned reports whether the caller no longer waits. Such a call is dropped.
	IsAbandoned() bool
}

// Queue holds calls until they are written.
type Queue[C Call] struct {
	// Write writes a group of calls, and returns the function that answers their callers.
	Write func(group []C) (answer func())
	// Limit is the most that a group of several calls has.
	Limit Size

	mu sync.Mutex
	// guarded by mu
	waiting  []C
	size     Size // of those that wait
	writers  int
	expected int           // so many calls are likely to come
	until    time.Time     // when to stop waiting for them
	complete chan struct{} // nil unless a writer waits for them
}

// Add queues a call. It is written at once if fewer than width writes are under way.
func (q *Queue[C]) Add(c C, width int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting, q.size = append(q.waiting, c), q.size.Plus(c.Size())
	switch {
	case q.complete != nil && q.isCompleteLocked():
		close(q.complete)
		q.complete = nil
	case q.complete == nil && q.writers < width:
		q.writers++
		go q.run()
	}
}

func (q *Queue[C]) isCompleteLocked() bool {
	return len(q.waiting) >= q.expected || !q.size.Fits(q.Limit)
}

// run writes until nothing waits.
func (q *Queue[C]) run() {
	for group := q.take(); len(group) > 0; group = q.take() {
		began := time.Now()
		answer := q.Write(group)
		now := time.Now()
		q.mu.Lock()
		q.expected, q.until = len(group)+len(q.waiting), now.Add(min(now.Sub(began), MaxWait))
		q.mu.Unlock()
		answer()
	}
}

// take returns the next group. If there is none, its caller no longer counts as a writer.
func (q *Queue[C]) take() []C {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) > 0 && !q.isCompleteLocked() && q.complete == nil {
		q.awaitCallersLocked()
	}
	q.waiting = slices.DeleteFunc(q.waiting, C.IsAbandoned)
	n := 0
	for size := (Size{}); n < len(q.waiting); n++ {
		if size = size.Plus(q.waiting[n].Size()); n > 0 && !size.Fits(q.Limit) {
			break
		}
	}
	group := q.waiting[:n:n]
	q.waiting, q.size = append([]C(nil), q.waiting[n:]...), Size{}
	for _, c := range q.waiting {
		q.size = q.size.Plus(c.Size())
	}
	if n == 0 {
		q.writers--
	}
	return group
}

// awaitCallersLocked releases the lock meanwhile.
func (q *Queue[C]) awaitCallersLocked() {
	wait := time.Until(q.until)
	if wait <= 0 {
		return
	}
	complete, late := make(chan struct{}), time.NewTimer(wait)
	defer late.Stop()
	q.complete = complete
	q.mu.Unlock()
	select {
	case <-complete:
	case <-late.C:
	}
	q.mu.Lock()
	if q.complete == complete {
		q.complete = nil
	}
}
