package client

import (
	"sync"
	"time"

	"github.com/halleycomet/halley/bayeux"
)

// event is one thing to tell the application: a change of the connection, or else a message, progress, or both.
type event struct {
	callback func() // the change
	msg      *bayeux.Message
	progress *progress
}

// messageOverhead is what a queued message costs beside its text.
const messageOverhead = 256

func (e *event) size() int {
	switch {
	case e.progress != nil:
		return e.progress.size
	case e.msg != nil:
		return sizeOf(e.msg)
	}
	return 0 // changes are few: Run makes one at a time
}

func sizeOf(m *bayeux.Message) int { return len(m.Raw) + messageOverhead }

// inbox is the bounded queue between the goroutines that receive and the one
// that runs the callbacks.
type inbox struct {
	// Fixed after construction.
	limit   int
	refused chan struct{} // closed by discardMessages
	ended   chan struct{} // closed by close
	ready   chan struct{} // holds one element when there may be something to take
	room    chan struct{} // holds one element when there may be room

	// Guarded by mu.
	mu       sync.Mutex
	events   []event
	size     int
	refusing bool // messages and progress are dropped, changes are not
	closed   bool
	received uint64
	dropped  uint64
}

func newInbox(limit int) *inbox {
	return &inbox{
		limit:   limit,
		refused: make(chan struct{}),
		ended:   make(chan struct{}),
		ready:   make(chan struct{}, 1),
		room:    make(chan struct{}, 1),
	}
}

// put appends an event, waiting while the queue is full. It returns ErrOverflow after patience, or
// ErrClosed once broken is closed; in both cases the event was not queued. An empty queue accepts a
// message of any size.
func (b *inbox) put(e event, patience time.Duration, broken <-chan struct{}) error {
	return b.retryUntilRoom(func() bool { return b.tryPut(e) }, patience, broken)
}

// retryUntilRoom calls offer until it succeeds. It returns the same errors as put.
func (b *inbox) retryUntilRoom(offer func() bool, patience time.Duration, broken <-chan struct{}) error {
	if offer() {
		return nil
	}
	var err error
	timer := time.NewTimer(patience)
	defer timer.Stop()
	for {
		select {
		case <-b.room:
			if offer() {
				return nil
			}
			continue
		case <-timer.C:
			err = ErrOverflow
		case <-broken:
			err = ErrClosed
		case <-b.refused:
			offer() // which drops it
		}
		return err
	}
}

// tryPut appends, or drops what is refused; false means that there is no room now.
func (b *inbox) tryPut(e event) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	fits := b.hasRoomLocked(e.size())
	if fits {
		b.appendLocked(e)
	}
	return fits
}

// hasRoom reports whether tryPut would accept an event of this size.
func (b *inbox) hasRoom(size int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.hasRoomLocked(size)
}

// forcePut is tryPut without the limit.
func (b *inbox) forcePut(e event) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.appendLocked(e)
}

func (b *inbox) hasRoomLocked(size int) bool {
	return b.refusing || size == 0 || b.size == 0 || b.size+size <= b.limit
}

// dropIfRefusedLocked reports whether e is refused, and counts its message then.
func (b *inbox) dropIfRefusedLocked(e event) bool {
	if b.refusing && e.msg != nil {
		b.dropped++
	}
	return b.refusing && e.callback == nil
}

func (b *inbox) appendLocked(e event) {
	if b.dropIfRefusedLocked(e) {
		return
	}
	b.events = append(b.events, e)
	b.size += e.size()
	trySignal(b.ready)
	if b.size < b.limit {
		trySignal(b.room) // one signal wakes one waiter: pass it on
	}
}

// take returns the oldest event, waiting for one; false when the inbox is
// closed and empty.
func (b *inbox) take() (event, bool) {
	for {
		e, ok, closed := b.tryTake()
		if ok || closed {
			return e, ok
		}
		select {
		case <-b.ready:
		case <-b.ended:
		}
	}
}

func (b *inbox) tryTake() (e event, ok, closed bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.events) > 0 {
		e = b.events[0]
		b.events[0] = event{}
		b.events = b.events[1:]
		b.size -= e.size()
		trySignal(b.room)
		if !b.dropIfRefusedLocked(e) {
			if e.msg != nil {
				b.received++
			}
			return e, true, b.closed
		}
	}
	b.events = nil
	return event{}, false, b.closed
}

// discardMessages drops the messages that are queued and those that come.
func (b *inbox) discardMessages() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.refusing {
		b.refusing = true
		close(b.refused)
	}
}

// close ends take when the queue is empty.
func (b *inbox) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	close(b.ended)
}

func (b *inbox) countDropped(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.dropped += uint64(n)
}

func (b *inbox) counts() (received, dropped uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.received, b.dropped
}

func trySignal(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}
