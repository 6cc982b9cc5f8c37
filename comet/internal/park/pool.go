package park

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/internal/net/netpoll"
	"github.com/halleycomet/halley/internal/net/workerpool"
)

// Pool keeps the HTTP connections of one program that have been parked: those that are idle
// or held, and those that came back to be served. Connections that have never been parked
// are the HTTP server's own affair.
type Pool struct {
	// fixed after construction
	poller *netpoll.Poller

	workers   workerpool.Pool // serve those that come back
	lingerers lingerers
	closing   atomic.Bool // set once, under mu

	mu sync.Mutex
	// guarded by mu
	idle  connList      // the one that has been idle longest first
	busy  connList      // held, or served
	empty chan struct{} // closed when, while closing, nothing is here any more
}

// New makes a Pool whose connections wait in the poller. It starts nothing: connections are parked while
// the poller's Run runs, and the poller's owner must call CloseExpired periodically, and Close before the
// poller's Run ends.
func New(poller *netpoll.Poller) *Pool { return &Pool{poller: poller} }

// add registers a connection with the pool. It returns false if the pool is closing.
func (p *Pool) add(c *Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closing.Load() {
		return false
	}
	if c.list == nil {
		p.busy.append(c)
	}
	return true
}

// setIdle marks a connection as idle, keeping its idle time if still is set. It returns false if the pool
// is closing or the idle timeout has passed.
func (p *Pool) setIdle(c *Conn, now time.Time, still bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !still {
		c.idleSince = now
	}
	if limit := c.listener.idleTimeout; p.closing.Load() || (limit > 0 && now.Sub(c.idleSince) >= limit) {
		return false
	}
	c.removeFromList()
	p.idle.append(c)
	return true
}

// setBusy marks an idle connection as busy and returns how long it was idle. ok is false if it was not
// idle.
func (p *Pool) setBusy(c *Conn, now time.Time) (idle time.Duration, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c.list != &p.idle {
		return 0, false
	}
	c.removeFromList()
	p.busy.append(c)
	return now.Sub(c.idleSince), true
}

// remove forgets a connection, which is closed or hijacked.
func (p *Pool) remove(c *Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c.removeFromList()
	p.checkEmptyLocked()
}

// CloseExpired closes the connections that have been idle for their server's IdleTimeout. They may outlive
// the timeout by up to the interval between calls.
func (p *Pool) CloseExpired(now time.Time) {
	for _, c := range p.takeExpired(now) {
		c.closeUnderlying()
	}
}

func (p *Pool) takeExpired(now time.Time) (all []*Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := p.idle.first; c != nil; {
		next := c.next
		switch limit := c.listener.idleTimeout; {
		case limit == 0: // of a server without timeouts
		case now.Sub(c.idleSince) < limit:
			return all // the rest are newer, and nearly always have the same limit
		default:
			c.removeFromList()
			all = append(all, c)
		}
		c = next
	}
	return all
}

// Evict closes up to n of the connections that have been idle longest, to make room, and
// returns how many. It spares those that became idle after since.
func (p *Pool) Evict(n int, since time.Time) int {
	p.mu.Lock()
	var out []*Conn
	for c := p.idle.first; c != nil && len(out) < n && !c.idleSince.After(since); c = p.idle.first {
		c.removeFromList()
		out = append(out, c)
	}
	p.mu.Unlock()
	for _, c := range out {
		c.closeUnderlying()
	}
	return len(out)
}

// Close starts the shutdown. It closes idle connections, lets no others become idle, and stops parking
// newly accepted ones. The returned channel is closed once all remaining connections are closed too; for
// that, held requests must be answered or Abort called. Call Close once, and Wait last.
func (p *Pool) Close() (empty <-chan struct{}) {
	p.mu.Lock()
	p.closing.Store(true)
	p.empty = make(chan struct{})
	idle := p.idle.all()
	p.checkEmptyLocked()
	p.mu.Unlock()
	for _, c := range idle {
		c.closeUnderlying()
	}
	return p.empty
}

// Abort closes what is left of the connections.
func (p *Pool) Abort() {
	p.mu.Lock()
	busy := p.busy.all()
	p.mu.Unlock()
	for _, c := range busy {
		c.closeUnderlying()
	}
}

// Wait waits for the workers that serve resumed connections. Call it after the channel returned by Close is
// closed. A connection that resumes just then, after Abort, is closed.
func (p *Pool) Wait() { p.workers.Close() }

func (p *Pool) checkEmptyLocked() {
	if p.closing.Load() && p.busy.first == nil && p.idle.first == nil {
		select {
		case <-p.empty:
		default:
			close(p.empty)
		}
	}
}

// Stats counts connections by state.
type Stats struct {
	Idle      int // between two requests, without a goroutine
	Busy      int // not idle, and have been parked before
	Held      int // subset of Busy: a request is held, without a goroutine
	Pipelined int // subset of Busy: another request waits in a goroutine behind the held one
}

// Stats looks at each connection, for tests and inspection.
func (p *Pool) Stats() (n Stats) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := p.idle.first; c != nil; c = c.next {
		n.Idle++
	}
	for c := p.busy.first; c != nil; c = c.next {
		n.Busy++
		c.mu.Lock()
		switch {
		case c.held == nil:
		case c.released:
			n.Held++
		case c.answered != nil:
			n.Pipelined++
		}
		c.mu.Unlock()
	}
	return n
}

// connList is an intrusive linked list. It is guarded by the pool.
type connList struct{ first, last *Conn }

func (l *connList) append(c *Conn) {
	c.list, c.prev, c.next = l, l.last, nil
	if l.last != nil {
		l.last.next = c
	} else {
		l.first = c
	}
	l.last = c
}

// removeFromList takes the connection out of the list in which it is.
func (c *Conn) removeFromList() {
	l := c.list
	if l == nil {
		return
	}
	if c.prev != nil {
		c.prev.next = c.next
	} else {
		l.first = c.next
	}
	if c.next != nil {
		c.next.prev = c.prev
	} else {
		l.last = c.prev
	}
	c.list, c.prev, c.next = nil, nil, nil
}

func (l *connList) all() (all []*Conn) {
	for c := l.first; c != nil; c = c.next {
		all = append(all, c)
	}
	return all
}
