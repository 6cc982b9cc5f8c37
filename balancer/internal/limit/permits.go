package limit

import (
	"container/list"
	"sync"
	"sync/atomic"
	"time"
)

// Use is what a connection to a comet is used for.
type Use uint8

const (
	// ForRequest: a request that waits for its answer, and that the comet has no
	// reason to hold.
	ForRequest Use = iota
	// ForPoll: a request with a /meta/connect, which the comet may hold.
	ForPoll
	// ForTunnel: a WebSocket, from its upgrade on.
	ForTunnel

	NumUses = int(ForTunnel) + 1
)

// String is the metric label.
func (u Use) String() string { return [NumUses]string{"request", "poll", "tunnel"}[u] }

// PermitLimits are the balancer's CometLimits. 0 is no limit, except that a MaxQueue of 0 allows no queue.
type PermitLimits struct{ MaxConns, MaxHeld, MaxWaiting, MaxQueue int }

// Permits counts the connections in use to one comet and enforces PermitLimits. Requests over a
// limit may wait in a FIFO queue, one per use; new arrivals never overtake it.
//
// Counting is lock-free, as are acquiring and releasing while the queues are empty. mu is never held
// together with another lock.
type Permits struct {
	// Fixed after construction.
	limits func() *PermitLimits // returns the current limits

	// Safe for any goroutine.
	ports   atomic.Int64 // see SetPorts
	conns   atomic.Int64
	inUse   [NumUses]atomic.Int64
	waiters atomic.Int64          // in all queues
	queued  [NumUses]atomic.Int64 // in each

	mu sync.Mutex
	// Guarded by mu.
	queues [NumUses]list.List // of *PermitWaiter, oldest first
	next   uint64             // number of the next waiter
}

// NewPermits returns permits that call limits whenever they need them, so the limits may change.
func NewPermits(limits func() *PermitLimits) *Permits {
	return &Permits{limits: limits}
}

// Permit is the right to use one connection, until Release is called. The zero value is
// none.
type Permit struct {
	limiter *Permits
	use     Use
}

// TryAcquire takes a permit if there is room and no request is queued for one. It is meant for the fast path:
// no lock, no allocation, two atomic additions. If ok, the caller must call Release once, when the answer
// has been relayed or the tunnel has ended. Otherwise it may call Enqueue.
func (l *Permits) TryAcquire(u Use) (p Permit, ok bool) {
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
func (l *Permits) tryTakePermit(u Use) bool {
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
func (l *PermitLimits) ofUse(u Use) int {
	switch u {
	case ForRequest:
		return l.MaxWaiting
	case ForPoll:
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

// PermitWaiter is a place in the queue. Ready is closed when the wait ends: a permit was granted, or the comet
// is down.
type PermitWaiter struct {
	use    Use
	number uint64
	Since  time.Time
	Ready  chan struct{}

	// Guarded by Permits.mu, and fixed once Ready is closed.
	at      *list.Element // nil once the wait has ended
	granted bool
}

// Enqueue appends a waiter to the queue. ok is false if the queue is full.
func (l *Permits) Enqueue(u Use) (w *PermitWaiter, ok bool) {
	l.mu.Lock()
	if l.waiters.Load() >= int64(l.limits().MaxQueue) {
		l.mu.Unlock()
		return nil, false
	}
	w = &PermitWaiter{use: u, number: l.next, Since: time.Now(), Ready: make(chan struct{})}
	l.next++
	w.at = l.queues[u].PushBack(w)
	l.queued[u].Add(1)
	l.waiters.Add(1)
	l.mu.Unlock()
	l.GrantWaiters() // a permit may have been released before w was queued
	return w, true
}

// Dequeue removes w from the queue. If w was already granted a permit, the caller now owns that permit.
func (l *Permits) Dequeue(w *PermitWaiter) (p Permit, granted bool) {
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
func (l *Permits) GrantWaiters() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for {
		var first *PermitWaiter
		for u := range l.queues {
			head := l.queues[u].Front()
			if head == nil {
				continue
			}
			w := head.Value.(*PermitWaiter)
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
func (l *Permits) hasRoomFor(u Use) bool {
	limit := l.limits().ofUse(u)
	return l.hasPortFor(u) && (limit <= 0 || l.inUse[u].Load() < int64(limit))
}

// endWait takes a waiter out of its queue. The caller holds mu.
func (l *Permits) endWait(w *PermitWaiter) {
	l.queues[w.use].Remove(w.at)
	w.at = nil
	l.queued[w.use].Add(-1)
	l.waiters.Add(-1)
	close(w.Ready)
}

// CancelWaiters ends all waiting without a permit: the comet is down.
func (l *Permits) CancelWaiters() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for u := range l.queues {
		for head := l.queues[u].Front(); head != nil; head = l.queues[u].Front() {
			l.endWait(head.Value.(*PermitWaiter))
		}
	}
}

// HasHeadroom reports whether the queues are empty and the comet is a tenth below its limits, so that the next
// request will not make it full again.
func (l *Permits) HasHeadroom() bool {
	limits := l.limits()
	below := func(n *atomic.Int64, limit int) bool { return limit <= 0 || n.Load()*10 < int64(limit)*9 }
	return l.waiters.Load() == 0 && l.isBelowPortShare(l.conns.Load(), reopenShare) && below(&l.conns, limits.MaxConns) &&
		below(&l.inUse[ForPoll], limits.MaxHeld) && below(&l.inUse[ForRequest], limits.MaxWaiting)
}

// Conns returns the number of permits in use.
func (l *Permits) Conns() int64 { return l.conns.Load() }

// InUse returns the number of permits in use for u.
func (l *Permits) InUse(u Use) int64 { return l.inUse[u].Load() }

// Queued returns the number of waiters for u.
func (l *Permits) Queued(u Use) int64 { return l.queued[u].Load() }

// Waiters returns the number of waiters in all queues.
func (l *Permits) Waiters() int64 { return l.waiters.Load() }

// Shares of the local ports for a comet, in percent.
const (
	// reopenShare is where a comet that was full has headroom again.
	reopenShare = 85
	// sessionShare is where new sessions stop. Some that were admitted are yet to send their polls.
	sessionShare = 90
	// heldShare is the most that polls and WebSockets get. The rest is for publishes and health checks.
	heldShare = 95
)

// SetPorts sets how many connections to the comet the system has ports for. 0, as at first, is no limit.
func (l *Permits) SetPorts(n int) { l.ports.Store(int64(n)) }

// HasPortForSession reports whether another session leaves enough ports for the existing ones.
func (l *Permits) HasPortForSession() bool { return l.isBelowPortShare(l.conns.Load(), sessionShare) }

// hasPortFor reports whether u may take another port. Concurrent callers may exceed the share by one each.
func (l *Permits) hasPortFor(u Use) bool {
	return u == ForRequest || l.isBelowPortShare(l.inUse[ForPoll].Load()+l.inUse[ForTunnel].Load(), heldShare)
}

func (l *Permits) isBelowPortShare(n, percent int64) bool {
	ports := l.ports.Load()
	return ports == 0 || n*100 < ports*percent
}
