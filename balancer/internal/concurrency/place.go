package concurrency

import (
	"container/list"
	"time"
)

// state is how far a Place has got.
type state uint8

const (
	waiting state = iota
	held
	overdue // its request is still in progress, but the place has been freed
	ended
)

// Result is how the request of a place has ended.
type Result uint8

const (
	// Unknown says nothing about the server, as when the client has gone.
	Unknown Result = iota
	// Replied means that the server has done the work.
	Replied
	// Denied means that the server has refused the client.
	Denied
	// Failed means an error of the server.
	Failed
)

// Place is one request's part of the limit. A nil *Place has ended.
type Place struct {
	// Fixed after construction.
	limiter *Limiter
	client  *client
	step    Step

	// Guarded by limiter.mu.
	state state
	at    *list.Element // in its client's queue, in Limiter.held or in Limiter.overdue
	wake  func()
	began time.Time
	// inProgressAtStart counts the requests of its step when it began, including itself.
	inProgressAtStart int
}

// IsWaiting reports whether the place is still in the queue.
func (p *Place) IsWaiting() bool { return p.currentState() == waiting }

// HasEnded reports whether the place has been ended, or dismissed from the queue.
func (p *Place) HasEnded() bool { return p.currentState() == ended }

func (p *Place) currentState() state {
	if p == nil {
		return ended
	}
	p.limiter.mu.Lock()
	defer p.limiter.mu.Unlock()
	return p.state
}

// IsAt reports whether the place is one of l's.
func (p *Place) IsAt(l *Limiter) bool { return p != nil && p.limiter == l }

// Notify has wake called once, when the place has left the queue. It replaces an earlier function, and wake must not block.
func (p *Place) Notify(wake func()) {
	l := p.limiter
	now := l.lock()
	defer l.unlock(now)
	if p.state == waiting {
		p.wake = wake
	} else {
		l.wakeUps = append(l.wakeUps, wake)
	}
}

// End frees the place or withdraws it from the queue. Only the first call counts.
func (p *Place) End(result Result) {
	if p == nil {
		return
	}
	l := p.limiter
	now := l.lock()
	defer l.unlock(now)
	if wasSent := p.state == held || p.state == overdue; wasSent && result != Unknown {
		s := sample{step: p.step, address: p.client.address, latency: errorLatency}
		if result == Denied {
			s.step = denial
		}
		if result != Failed {
			s.latency = now.Sub(p.began)
			s.isReply = true
			s.isCalm = l.wasCalm(p)
		}
		l.limit.adapt(s, l.mayGrowFor(p))
	}
	l.release(p, ended)
}
