package limit

import (
	"container/list"
	"time"
)

// state is how far a Place has got.
type state uint8

const (
	waiting state = iota
	held
	writtenOff // its request is still in progress, but the place has been freed
	ended
)

// Result is how the request of a place has ended.
type Result uint8

const (
	// Unknown says nothing about the server, as when the client has gone.
	Unknown Result = iota
	// Accepted means that the server has let the client in.
	Accepted
	// Replied is any other reply. The server may have given it ahead of the logins in its queue.
	Replied
)

// Place is one request's part of the limit. A nil *Place has ended.
type Place struct {
	// Fixed after construction.
	limiter *Places
	client  *client

	// Guarded by limiter.mu.
	state state
	at    *list.Element // in its client's queue or in Places.held
	wake  func()
	began time.Time
	// inProgress counts the places that were held when it began, including its own.
	inProgress int
	// isExtra is set by Insist. Such a place counts against neither the window nor its address, so it keeps nobody out if it hangs.
	isExtra bool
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
func (p *Place) IsAt(l *Places) bool { return p != nil && p.limiter == l }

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

// Insist is called when a request can wait no longer. It gets its place beyond the window if the server is likely to reply within
// promptReply all the same, because a refusal would then protect nothing.
func (p *Place) Insist() {
	if p == nil {
		return
	}
	l := p.limiter
	now := l.lock()
	defer l.unlock(now)
	isAccepting := now.Sub(l.window.acceptedAt) <= silenceTime
	hasLittleWork := float64(l.held.Len()) < l.pace.perSecond()*promptReply.Seconds()
	if p.state == waiting && isAccepting && hasLittleWork {
		l.release(p, ended)
		p.isExtra = true
		l.hold(p, now)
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
	if p.state == held && result != Unknown {
		if result == Accepted {
			l.pace.add(now.Sub(p.began), p.inProgress)
			l.noteAccepted(p)
		}
		l.window.addCredit(p.began)
	}
	l.release(p, ended)
}
