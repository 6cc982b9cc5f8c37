package comet

// How messages come into the queue of a session, and how HTTP answers take them.
// (Sockets: see sessionsocket.go and outbox.go.)

// enqueue gives the session a message. It blocks on nothing. A false result means
// that there was no room for it, and why; see Server.overflow.
func (s *session) enqueue(o *outgoing) (Drop, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.state.live() {
		return "", true
	}
	if why, ok := s.roomLocked(o); !ok {
		s.accountLocked() // roomLocked may have evicted messages
		return why, false
	}
	s.queue.append(o)
	s.accountLocked()
	if o.lazy > 0 && !s.urgentLocked() {
		s.delayLazyLocked(o.lazy)
		return "", true
	}
	s.wakeLocked()
	return "", true
}

// urgentLocked reports whether the queue has messages that should be sent now.
func (s *session) urgentLocked() bool {
	return s.queue.urgent() || s.queue.ready() && (s.flushLazy || s.peer)
}

// deliverableLocked tells whether an HTTP answer could carry something now.
func (s *session) deliverableLocked() bool {
	return (s.sock == nil || s.connectOnly) && (s.urgentLocked() || s.sock == nil && s.outbox.hasMessages())
}

// take returns what an HTTP answer, other than to a connect, may carry.
func (s *session) take() []*outgoing {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.connectOnly || s.sock != nil || s.receipts != nil {
		return nil
	}
	return s.takeLocked()
}

// takeLast takes the queued messages of an ended session for its last connect answer, regardless of
// the delivery mode.
func (s *session) takeLast() []*outgoing {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sock != nil {
		return nil
	}
	return s.takeLocked()
}

// takeLocked takes the unsent messages in the outbox, followed by those in the queue. It takes nothing
// while a socket is still writing.
func (s *session) takeLocked() []*outgoing {
	if s.queue.leased > 0 || s.outbox.beingWritten() || s.receipts.blocked() {
		return nil
	}
	if s.receipts != nil {
		some := s.queue.first(s.messageLimit.fitInAnswer(s.queue.waiting))
		s.receipts.record(some)
		s.receipts.connectionLost()
		s.accountLocked()
		return some
	}
	all := append(s.outbox.takeAll(), s.queue.take()...)
	s.clearLazyLocked()
	s.accountLocked()
	return all
}

// wakeLocked triggers delivery of the queued messages.
func (s *session) wakeLocked() {
	if s.sock != nil && s.outbox.ready() {
		s.sock.wake()
	}
	switch {
	case s.local != nil:
		if s.urgentLocked() {
			s.local.wake()
		}
	case s.sock != nil && !s.connectOnly:
		if s.urgentLocked() {
			s.sock.wake()
		}
	case s.batches == 0 && s.held != nil && s.deliverableLocked():
		s.completeLocked(outcomeMessages)
	}
}

// waitingLocked counts the messages that are not on their way, or not known to have
// arrived: those that may be lost if the session ends now.
func (s *session) waitingLocked() int {
	return len(s.queue.waiting) - s.queue.leased + s.outbox.messages() + s.acks.messages() + s.receipts.messages()
}
