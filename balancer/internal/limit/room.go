package limit

import (
	"container/list"
	"sync"
	"time"
)

// Room is the memory that all claims share. It is safe for any goroutine.
type Room struct {
	size int64

	mu sync.Mutex
	// Guarded by mu.
	used         int64
	garbage      int64     // what was released since IsCollectionDue last returned true
	reservations int       // claims that hold one
	queue        list.List // of *roomWaiter, oldest first; each connection has at most one
}

// roomWaiter is a claim that waits for its reservation.
type roomWaiter struct {
	claim   *Claim
	size    int64
	granted chan struct{}
}

// NewRoom returns room for a total of size bytes.
func NewRoom(size int64) *Room { return &Room{size: size} }

// Used returns how many bytes all claims hold.
func (t *Room) Used() int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.used
}

// IsCollectionDue reports whether the caller should run the garbage collector before it copies a body. Left alone, the collector lets
// the heap grow to twice what is in use, which a crowded total cannot afford. Only one caller is told for each lot of garbage.
func (t *Room) IsCollectionDue() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	isCrowded := t.used > t.size/3
	isDue := isCrowded && t.garbage > t.size/4
	if isDue {
		t.garbage = 0
	}
	return isDue
}

// Claim is the room that one request holds. Only one goroutine may use it at a time.
type Claim struct {
	total *Room

	// Guarded by total.mu.
	held       int64
	isReserved bool
}

// NewClaim returns a claim that holds nothing yet.
func (t *Room) NewClaim() *Claim { return &Claim{total: t} }

// Take adds n bytes to the claim, unless they are needed for reservations.
func (c *Claim) Take(n int64) bool { return c.takeBelow(n, c.total.size-c.total.size/8) }

// TakeOptional is like Take, but leaves half of the total to the bodies that cannot do without room.
func (c *Claim) TakeOptional(n int64) bool { return c.takeBelow(n, c.total.size/2) }

func (c *Claim) takeBelow(n, ceiling int64) bool {
	t := c.total
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.used+n > ceiling || t.queue.Len() > 0 {
		return false
	}
	c.resize(c.held + n)
	return true
}

// Overdraw adds n bytes to the claim even if there is no room. It is for a body whose messages would otherwise be lost.
func (c *Claim) Overdraw(n int64) {
	c.total.mu.Lock()
	defer c.total.mu.Unlock()
	c.resize(c.held + n)
}

// Reserve makes the claim hold size bytes, and reports whether it got them within patience. If it has to wait, it calls
// beforeWait first. A claim may have only one reservation.
func (c *Claim) Reserve(size int64, patience time.Duration, beforeWait func()) bool {
	t := c.total
	w := &roomWaiter{claim: c, size: size, granted: make(chan struct{})}
	t.mu.Lock()
	entry := t.queue.PushBack(w)
	t.serveQueue()
	isGranted := c.isReserved
	t.mu.Unlock()
	if isGranted {
		return true
	}
	beforeWait()
	timer := time.NewTimer(patience)
	defer timer.Stop()
	select {
	case <-w.granted:
	case <-timer.C:
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.queue.Remove(entry) // It has no effect on an entry that was served.
	t.serveQueue()        // The next one may need less.
	return c.isReserved
}

// Shrink gives back what the claim holds beyond size bytes.
func (c *Claim) Shrink(size int64) {
	c.total.mu.Lock()
	defer c.total.mu.Unlock()
	c.resize(min(c.held, size))
	c.total.serveQueue()
}

// Release gives back all that the claim holds. It may be called more than once.
func (c *Claim) Release() {
	t := c.total
	t.mu.Lock()
	defer t.mu.Unlock()
	t.garbage += c.held
	c.resize(0)
	if c.isReserved {
		c.isReserved = false
		t.reservations--
	}
	t.serveQueue()
}

// resize is called with the lock held.
func (c *Claim) resize(size int64) {
	c.total.used += size - c.held
	c.held = size
}

// serveQueue grants reservations in the order of their arrival, so that a large one is not starved. It is called with the lock held.
func (t *Room) serveQueue() {
	for first := t.queue.Front(); first != nil; first = t.queue.Front() {
		w := first.Value.(*roomWaiter)
		fits := t.used-w.claim.held+w.size <= t.size
		if !fits && t.reservations > 0 {
			return
		}
		t.queue.Remove(first)
		w.claim.resize(w.size)
		w.claim.isReserved = true
		t.reservations++
		close(w.granted)
	}
}
