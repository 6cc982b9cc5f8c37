// Package permit limits the connections in use to one comet, and queues the requests that exceed a limit. It has no
// goroutines, and its one lock is a leaf.
package permit

import (
	"container/list"
	"sync"
	"sync/atomic"
	"time"
)

// Use is what a connection to a comet is used for.
type Use uint8

const (
	// Request: a request that waits for its answer, and that the comet has no
	// reason to hold.
	Request Use = iota
	// Poll: a request with a /meta/connect, which the comet may hold.
	Poll
	// Tunnel: a WebSocket, from its upgrade on.
	Tunnel

	NumUses = int(Tunnel) + 1
)

// String is the metric label.
func (u Use) String() string { return [NumUses]string{"request", "poll", "tunnel"}[u] }

// Limits are the balancer's CometLimits. 0 is no limit, except that a MaxQueue of 0 allows no queue.
type Limits struct{ MaxConns, MaxHeld, MaxWaiting, MaxQueue int }

// Limiter counts the connections in use to one comet and enforces Limits. Requests over a
// limit may wait in a FIFO queue, one per use; new arrivals never overtake it.
//
// Counting is lock-free, as are acquiring and releasing while the queues are empty. mu is never held
// together with another lock.
type Limiter struct {
	// Fixed after construction.
	limits func() *Limits // returns the current limits

	// Safe for any goroutine.
	ports   atomic.Int64 // see SetPorts
	conns   atomic.Int64
	inUse   [NumUses]atomic.Int64
	waiters atomic.Int64          // in all queues
	queued  [NumUses]atomic.Int64 // in each

	mu sync.Mutex
	// Guarded by mu.
	queues [NumUses]list.List // of *Waiter, oldest first
	next   uint64             // number of the next waiter
}

// NewLimiter returns a limiter that calls limits whenever it needs them, so they may change.
func NewLimiter(limits func() *Limits) *Limiter {
	return &Limiter{limits: limits}
}

// Permit is the right to use one connection, until Release is called. The zero value is
// none.
type Permit struct {
	limiter *Limiter
	use     Use
}

// TryAcquire takes a permit if there is room and no request is queued for one. It is meant for the fast path:
// no lock, no allocation, two atomic additions. If ok, the caller must call Release once, when the answer
// has been relayed or the tunnel has ended. Otherwise it may call Enqueue.
func (l *Limiter) TryAcquire(u Use) (p Permit, ok bool) {
	if l.queued[u].Load() > 0 || !l.tryTakePermit(u) {
		if l.waiters.Load() > 0 {
			l.GrantWaiters() // the failed tryTakePermit may have briefly blocked a waiter
		}
		return Permit{}, false
	}
	return Permit{l, u}, true
}

// Release releases the permit to the first waiter that can use it.
func (p Permit) Release() {
	l := p.limiter
	if l == nil {
		return
	}
	l.inUse[p.use].Add(-1)
	l.conns.Add(-1)
	if l.waiters.Load() > 0 {
		l.GrantWaiters()
	}
}

// tryTakePermit counts one more if that is within the limits.
func (l *Limiter) tryTakePermit(u Use) bool {
	limits := l.limits()
	if !l.hasPortFor(u) || !incrementIfBelow(&l.conns, limits.MaxConns) {
		return false
	}
	if !incrementIfBelow(&l.inUse[u], limits.ofUse(u)) {
		l.conns.Add(-1)
		return false
	}
	return true
}

// ofUse is the limit of one use; 0 is none.
func (l *Limits) ofUse(u Use) int {
	switch u {
	case Request:
		return l.MaxWaiting
	case Poll:
		return l.MaxHeld
	}
	return 0
}

// incrementIfBelow adds one to n unless it has reached limit; 0 is no limit.
func incrementIfBelow(n *atomic.Int64, limit int) bool {
	if limit <= 0 {
		n.Add(1)
		return true
	}
	for {
		have := n.Load()
		if have >= int64(limit) {
			return false
		}
		if n.CompareAndSwap(have, have+1) {
			return true
		}
	}
}

// Waiter is a place in the queue. Ready is closed when the wait ends: a permit was granted, or the comet
// is down.
type Waiter struct {
	use    Use
	number uint64
	Since  time.Time
	Ready  chan struct{}

	// Guarded by Limiter.mu, and fixed once Ready is closed.
	at      *list.Element // nil once the wait has ended
	granted bool
}

// Enqueue appends a waiter to the queue. ok is false if the queue is full.
func (l *Limiter) Enqueue(u Use) (w *Waiter, ok bool) {
	l.mu.Lock()
	if l.waiters.Load() >= int64(l.limits().MaxQueue) {
		l.mu.Unlock()
		return nil, false
	}
	w = &Waiter{use: u, number: l.next, Since: time.Now(), Ready: make(chan struct{})}
	l.next++
	w.at = l.queues[u].PushBack(w)
	l.queued[u].Add(1)
	l.waiters.Add(1)
	l.mu.Unlock()
	l.GrantWaiters() // a permit may have been released before w was queued
	return w, true
}

// Dequeue removes w from the queue. If w was already granted a permit, the caller now owns that permit.
func (l *Limiter) Dequeue(w *Waiter) (p Permit, granted bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if w.at != nil {
		l.endWait(w)
	}
	if !w.granted {
		return Permit{}, false
	}
	return Permit{l, w.use}, true
}

// GrantWaiters grants the free permits to waiters, oldest first, skipping queues whose use is at its own
// limit.
func (l *Limiter) GrantWaiters() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for {
		var first *Waiter
		for u := range l.queues {
			head := l.queues[u].Front()
			if head == nil {
				continue
			}
			w := head.Value.(*Waiter)
			if (first == nil || w.number < first.number) && l.hasRoomFor(w.use) {
				first = w
			}
		}
		switch {
		case first == nil:
			return
		case l.tryTakePermit(first.use):
			first.granted = true
			l.endWait(first)
		case l.hasRoomFor(first.use):
			return // MaxConns is reached
		}
	}
}

// hasRoomFor reports whether the limit of the use itself leaves room.
func (l *Limiter) hasRoomFor(u Use) bool {
	limit := l.limits().ofUse(u)
	return l.hasPortFor(u) && (limit <= 0 || l.inUse[u].Load() < int64(limit))
}

// endWait takes a waiter out of its queue. The caller holds mu.
func (l *Limiter) endWait(w *Waiter) {
	l.queues[w.use].Remove(w.at)
	w.at = nil
	l.queued[w.use].Add(-1)
	l.waiters.Add(-1)
	close(w.Ready)
}

// CancelWaiters ends all waiting without a permit: the comet is down.
func (l *Limiter) CancelWaiters() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for u := range l.queues {
		for head := l.queues[u].Front(); head != nil; head = l.queues[u].Front() {
			l.endWait(head.Value.(*Waiter))
		}
	}
}

// HasHeadroom reports whether the queues are empty and the comet is a tenth below its limits, so that the next
// request will not make it full again.
func (l *Limiter) HasHeadroom() bool {
	limits := l.limits()
	below := func(n *atomic.Int64, limit int) bool { return limit <= 0 || n.Load()*10 < int64(limit)*9 }
	return l.waiters.Load() == 0 && l.isBelowPortShare(l.conns.Load(), reopenShare) && below(&l.conns, limits.MaxConns) &&
		below(&l.inUse[Poll], limits.MaxHeld) && below(&l.inUse[Request], limits.MaxWaiting)
}

// Conns returns the number of permits in use.
func (l *Limiter) Conns() int64 { return l.conns.Load() }

// InUse returns the number of permits in use for u.
func (l *Limiter) InUse(u Use) int64 { return l.inUse[u].Load() }

// Queued returns the number of waiters for u.
func (l *Limiter) Queued(u Use) int64 { return l.queued[u].Load() }

// Waiters returns the number of waiters in all queues.
func (l *Limiter) Waiters() int64 { return l.waiters.Load() }
