package eventloop

import "time"

// Timeouts holds deadlines that share one duration. They expire in the order in which they were set, so
// a list suffices instead of a heap. A Timeouts belongs to one loop and its goroutine. When a deadline
// passes, the socket's handler gets Expired once.
type Timeouts struct {
	// fixed after construction
	loop  *Loop
	after time.Duration

	first, last *Socket
}

// Timeouts returns the loop's list for a duration, creating it on first use. Call it in the loop's
// goroutine.
func (l *Loop) Timeouts(after time.Duration) *Timeouts {
	for _, t := range l.timeouts {
		if t.after == after {
			return t
		}
	}
	t := &Timeouts{loop: l, after: after}
	l.timeouts = append(l.timeouts, t)
	return t
}

// Set replaces the socket's deadline; a socket has only one at a time. Set ignores a closed socket,
// whose handler must not be called again.
func (t *Timeouts) Set(s *Socket) {
	if !s.Open() {
		return
	}
	s.ClearTimeout()
	at := t.loop.now.Add(t.after).Sub(t.loop.began)
	s.due, s.timeouts, s.prev, s.next = at, t, t.last, nil
	if t.last != nil {
		t.last.next = s
	} else {
		t.first = s
	}
	t.last = s
	t.loop.setAlarm(at)
}

// ClearTimeout takes the socket's deadline away.
func (s *Socket) ClearTimeout() {
	t := s.timeouts
	if t == nil {
		return
	}
	if s.prev != nil {
		s.prev.next = s.next
	} else {
		t.first = s.next
	}
	if s.next != nil {
		s.next.prev = s.prev
	} else {
		t.last = s.prev
	}
	s.timeouts, s.prev, s.next = nil, nil, nil
}

// expireTimeouts sends Expired to the sockets whose deadline has passed, and returns the next deadline, if any.
func (l *Loop) expireTimeouts() (next time.Duration, some bool) {
	now := l.now.Sub(l.began)
	for _, t := range l.timeouts {
		for t.first != nil && t.first.due <= now {
			s := t.first
			s.ClearTimeout()
			s.handler.Ready(s, Expired)
		}
		if t.first != nil && (!some || t.first.due < next) {
			next, some = t.first.due, true
		}
	}
	return next, some
}
