// Package gather lets many callers share one costly write.
//
// A [Queue] passes all that waits to one write. Callers that were answered together tend to come back together, and would settle
// into two groups that take turns. So the next write waits for them: at most as long as the last write took, and at most
// [MaxWait]. But callers that come at their own pace would wait in vain, so nobody waits while there are only a few messages, nor
// for some time after a wait in which most callers have stayed away.
//
// A queue has a goroutine for each write that is under way. Its lock is a leaf.
package gather

import (
	"slices"
	"sync"
	"time"

	"github.com/halleycomet/halley/internal/net/workerpool"
)

const (
	// MaxWait is the longest time that a write waits for callers.
	MaxWait = 2 * time.Millisecond
	// crowd is the number of messages from which sharing a write pays for the waiting.
	crowd = 4
	// unwaitedWrites is how many writes do not wait after a wait that was in vain.
	unwaitedWrites = 16
)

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
	// MaxWaitingBytes limits the calls that wait, unless it is 0. A full queue drops its oldest calls without an answer, because
	// their callers are the most likely to have given up. The newest call always stays, whatever its size.
	MaxWaitingBytes int
	// MayOverlap lets each of a few messages begin its own write. A crowd has one write at a time in any case.
	MayOverlap bool

	mu sync.Mutex
	// guarded by mu
	waiting  []C
	size     Size // of those that wait
	writers  int
	underWay struct{ calls, messages int }
	expected int           // so many calls are likely to come, or 0 if the last write had no crowd
	answered int           // so many of them had to come back first
	unwaited int           // so many further writes do not wait
	until    time.Time     // when to stop waiting for them
	complete chan struct{} // nil unless a writer waits for them
}

// Add queues a call, and returns how many others it has dropped to make room.
func (q *Queue[C]) Add(c C) (dropped int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting, q.size = append(q.waiting, c), q.size.Plus(c.Size())
	for ; q.MaxWaitingBytes > 0 && q.size.Bytes > q.MaxWaitingBytes && dropped < len(q.waiting)-1; dropped++ {
		oldest := q.waiting[dropped].Size()
		q.size = Size{q.size.Messages - oldest.Messages, q.size.Bytes - oldest.Bytes}
	}
	q.waiting = slices.Delete(q.waiting, 0, dropped)
	switch {
	case q.complete != nil && q.isCompleteLocked():
		close(q.complete)
		q.complete = nil
	case q.writers == 0, q.mayOverlapLocked():
		q.writers++
		go q.run()
	}
	return dropped
}

func (q *Queue[C]) isCrowdedLocked() bool { return q.underWay.messages+q.size.Messages >= crowd }

func (q *Queue[C]) mayOverlapLocked() bool {
	return q.MayOverlap && q.expected == 0 && !q.isCrowdedLocked()
}

func (q *Queue[C]) isCompleteLocked() bool {
	return len(q.waiting) >= q.expected || !q.size.Fits(q.Limit)
}

// run writes until nothing waits.
func (q *Queue[C]) run() {
	workerpool.GrowStack()
	for group, messages := q.take(); len(group) > 0; group, messages = q.take() {
		began := time.Now()
		answer := q.Write(group)
		now := time.Now()
		q.mu.Lock()
		if q.expected = 0; q.isCrowdedLocked() {
			q.expected, q.answered, q.until = q.underWay.calls+len(q.waiting), q.underWay.calls, now.Add(min(now.Sub(began), MaxWait))
		}
		q.unwaited = max(0, q.unwaited-1)
		q.underWay.calls, q.underWay.messages = q.underWay.calls-len(group), q.underWay.messages-messages
		q.mu.Unlock()
		answer()
	}
}

// take returns the next group. If there is none, its caller no longer counts as a writer.
func (q *Queue[C]) take() (group []C, messages int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if isLeftToOther := q.writers > 1 && !q.mayOverlapLocked(); isLeftToOther {
		q.writers--
		return nil, 0
	}
	if len(q.waiting) > 0 && !q.isCompleteLocked() {
		q.awaitCallersLocked()
	}
	var size Size
	all := slices.DeleteFunc(q.waiting, C.IsAbandoned)
	q.waiting, q.size = nil, Size{}
	for i, c := range all {
		if grown := size.Plus(c.Size()); i == 0 || (q.waiting == nil && grown.Fits(q.Limit)) {
			group, size = all[:i+1], grown
		} else {
			q.waiting, q.size = append(q.waiting, c), q.size.Plus(c.Size())
		}
	}
	if len(group) == 0 {
		q.writers--
	}
	q.underWay.calls, q.underWay.messages = q.underWay.calls+len(group), q.underWay.messages+size.Messages
	return group, size.Messages
}

// awaitCallersLocked releases the lock meanwhile.
func (q *Queue[C]) awaitCallersLocked() {
	wait := time.Until(q.until)
	if wait <= 0 || q.unwaited > 0 {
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
	if isInVain := q.complete != nil && 2*(q.expected-len(q.waiting)) > q.answered; isInVain {
		q.unwaited = unwaitedWrites
	}
	q.complete = nil
}
