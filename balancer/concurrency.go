package balancer

import (
	"container/list"
	"sync"
	"sync/atomic"
	"time"
)

// use is what a connection to a comet is used for.
type use uint8

const (
	// useRequest: a request that waits for its answer, and that the comet has no
	// reason to hold.
	useRequest use = iota
	// usePoll: a request with a /meta/connect, which the comet may hold.
	usePoll
	// useTunnel: a WebSocket, from its upgrade on.
	useTunnel

	uses = int(useTunnel) + 1
)

// String is the metric label.
func (u use) String() string { return [uses]string{"request", "poll", "tunnel"}[u] }

// concurrencyLimiter counts the connections in use to one comet and enforces CometLimits. Requests over a
// limit may wait in a FIFO queue, one per use; new arrivals never overtake it.
//
// Counting is lock-free, as are entering and leaving while the queues are empty. mu is never held
// together with another lock.
type concurrencyLimiter struct {
	// Fixed after construction.
	limits func() *Limits // returns the current limits

	// Safe for any goroutine.
	conns   atomic.Int64
	inUse   [uses]atomic.Int64
	waiters atomic.Int64       // in all queues
	queued  [uses]atomic.Int64 // in each

	mu sync.Mutex
	// Guarded by mu.
	queues [uses]list.List // of *waiter, oldest first
	next   uint64          // number of the next waiter
}

func newConcurrencyLimiter(limits func() *Limits) *concurrencyLimiter {
	return &concurrencyLimiter{limits: limits}
}

// permit is the right to use one connection, until leave is called. The zero value is
// none.
type permit struct {
	limiter *concurrencyLimiter
	use     use
}

// enter takes a permit if there is room and no request is queued for one. It is meant for the fast path:
// no lock, no allocation, two atomic additions. If ok, the caller must call leave once, when the answer
// has been relayed or the tunnel has ended. Otherwise it falls back to Balancer.enter, which queues.
func (g *concurrencyLimiter) enter(u use) (s permit, ok bool) {
	if g.queued[u].Load() > 0 || !g.take(u) {
		if g.waiters.Load() > 0 {
			g.handOver() // the failed take may have briefly blocked a waiter
		}
		return permit{}, false
	}
	return permit{g, u}, true
}

// leave releases the permit to the first waiter that can use it.
func (s permit) leave() {
	g := s.limiter
	if g == nil {
		return
	}
	g.inUse[s.use].Add(-1)
	g.conns.Add(-1)
	if g.waiters.Load() > 0 {
		g.handOver()
	}
}

// take counts one more if that is within the limits.
func (g *concurrencyLimiter) take(u use) bool {
	l := g.limits()
	if !addBelow(&g.conns, l.Comet.MaxConns) {
		return false
	}
	if !addBelow(&g.inUse[u], l.ofUse(u)) {
		g.conns.Add(-1)
		return false
	}
	return true
}

// ofUse is the limit of one use; 0 is none.
func (l *Limits) ofUse(u use) int {
	switch u {
	case useRequest:
		return l.Comet.MaxWaiting
	case usePoll:
		return l.Comet.MaxHeld
	}
	return 0
}

// addBelow adds one to n unless it has reached limit; 0 is no limit.
func addBelow(n *atomic.Int64, limit int) bool {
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

// waiter is a place in the queue. ready is closed when the wait ends: a permit was granted, or the comet
// is down.
type waiter struct {
	use    use
	number uint64
	since  time.Time
	ready  chan struct{}

	// Guarded by limiter.mu, and fixed once ready is closed.
	at      *list.Element // nil once the wait has ended
	granted bool
}

// queue appends a waiter to the queue. ok is false if the queue is full.
func (g *concurrencyLimiter) queue(u use) (t *waiter, ok bool) {
	g.mu.Lock()
	if g.waiters.Load() >= int64(g.limits().Comet.MaxQueue) {
		g.mu.Unlock()
		return nil, false
	}
	t = &waiter{use: u, number: g.next, since: time.Now(), ready: make(chan struct{})}
	g.next++
	t.at = g.queues[u].PushBack(t)
	g.queued[u].Add(1)
	g.waiters.Add(1)
	g.mu.Unlock()
	g.handOver() // a permit may have been released before t was queued
	return t, true
}

// end removes t from the queue. If t was already granted a permit, the caller now owns that permit.
func (g *concurrencyLimiter) end(t *waiter) (s permit, granted bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if t.at != nil {
		g.over(t)
	}
	if !t.granted {
		return permit{}, false
	}
	return permit{g, t.use}, true
}

// handOver grants the free permits to waiters, oldest first, skipping queues whose use is at its own
// limit.
func (g *concurrencyLimiter) handOver() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for {
		var first *waiter
		for u := range g.queues {
			head := g.queues[u].Front()
			if head == nil {
				continue
			}
			t := head.Value.(*waiter)
			if (first == nil || t.number < first.number) && g.fits(t.use) {
				first = t
			}
		}
		switch {
		case first == nil:
			return
		case g.take(first.use):
			first.granted = true
			g.over(first)
		case g.fits(first.use):
			return // MaxConns is reached
		}
	}
}

// fits reports whether the limit of the use itself leaves room.
func (g *concurrencyLimiter) fits(u use) bool {
	limit := g.limits().ofUse(u)
	return limit <= 0 || g.inUse[u].Load() < int64(limit)
}

// over takes a waiter out of its queue. The caller holds mu.
func (g *concurrencyLimiter) over(t *waiter) {
	g.queues[t.use].Remove(t.at)
	t.at = nil
	g.queued[t.use].Add(-1)
	g.waiters.Add(-1)
	close(t.ready)
}

// flush ends all waiting without a permit: the comet is down.
func (g *concurrencyLimiter) flush() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for u := range g.queues {
		for head := g.queues[u].Front(); head != nil; head = g.queues[u].Front() {
			g.over(head.Value.(*waiter))
		}
	}
}

// roomy reports whether the queues are empty and the comet is a tenth below its limits, so that the next
// request will not make it full again.
func (g *concurrencyLimiter) roomy() bool {
	l := g.limits()
	below := func(n *atomic.Int64, limit int) bool { return limit <= 0 || n.Load()*10 < int64(limit)*9 }
	return g.waiters.Load() == 0 && below(&g.conns, l.Comet.MaxConns) &&
		below(&g.inUse[usePoll], l.Comet.MaxHeld) && below(&g.inUse[useRequest], l.Comet.MaxWaiting)
}
