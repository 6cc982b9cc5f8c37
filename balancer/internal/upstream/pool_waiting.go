package upstream

import "time"

// This file tracks the connections of a pool that wait for a response, and ends their waits.

// beginWait registers a connection that waits for its answer; endWait takes it off and
// tells whether it was woken meanwhile, and why.
func (p *Pool) beginWait(w *Conn, out *Request) {
	p.mu.Lock()
	w.interrupted = false
	p.waiting[w] = out
	p.mu.Unlock()
}

func (p *Pool) endWait(w *Conn) (woken bool, why Stage) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.waiting, w)
	return w.interrupted, w.why
}

// interruptOne wakes a connection if it waits for the answer to out, and not to a later request.
func (p *Pool) interruptOne(w *Conn, out *Request, why Stage) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	waits := p.waiting[w] == out
	if waits && !w.interrupted {
		w.interrupt(why)
	}
	return waits
}

// setWaitDeadline bounds the waiting of a connection that waits for the answer to out.
func (p *Pool) setWaitDeadline(w *Conn, out *Request, t time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.waiting[w] == out && !w.interrupted {
		w.Conn.SetReadDeadline(t)
	}
}

// PastDeadline is a deadline that has passed.
var PastDeadline = time.Unix(1, 0)

// InterruptPolls interrupts held polls, so that they are resent and answered at once. It spares hurried ones, whose
// answers may be on their way with messages that the comet would not send again.
func (p *Pool) InterruptPolls() {
	p.mu.Lock()
	for w := range p.waiting {
		if w.held && !w.hurried {
			w.interrupt(Drained)
		}
	}
	p.mu.Unlock()
}

// EndPollsForStop ends up to most held polls, and returns their number.
func (p *Pool) EndPollsForStop(most int) (n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for w := range p.waiting {
		if n == most {
			break
		}
		if w.held && !w.interrupted {
			w.interrupt(PollEnded)
			n++
		}
	}
	return n
}

// CanHalfClose reports whether a half-close ends a held poll without losing messages. A proxy may hide it from the server,
// or take it for an abort and drop a response that is on its way.
func (p *Pool) CanHalfClose() bool { return p.HeedsHalfClose.Load() && !p.BehindProxy.Load() }

// HalfClosePolls asks the comet to end up to most held polls that were sent by a time, and returns their number. Unlike
// EndPollsForStop, it leaves their deadlines alone, because a comet that is paused may still write messages to them.
func (p *Pool) HalfClosePolls(most int, sentBy time.Time) (n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for w, out := range p.waiting {
		if n == most {
			break
		}
		isIdlePoll := w.held && !w.hurried && out.Stream == nil && !w.sentAt.After(sentBy)
		if isIdlePoll && !w.interrupted && !w.halfClosed {
			w.halfClose()
			n++
		}
	}
	return n
}
