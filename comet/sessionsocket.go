package comet

import "time"

// How a session and a socket find and leave each other. The lock order is
// session, then socket.

// bind makes k the socket of the session. An older one stops at once, between
// two frames or in the middle of one (which then never arrives as a message), and
// what it had not sent goes out through k: nothing is lost and nothing doubled.
func (s *session) bind(k *socket) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sock == k || !s.state.live() {
		return
	}
	if s.sock != nil {
		if s.held != nil && s.held.sock == s.sock {
			s.completeLocked(outcomeReplaced)
		}
		s.sock.retire()
		s.leaveSocketLocked()
	}
	s.sock = k
	k.attach(s)
	s.wakeLocked()
}

// shakenOver notes the socket of the handshake.
func (s *session) shakenOver(k *socket) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.shaken = k
}

// strayedLocked reports whether the client is sending its first connect over k after a handshake on
// another socket. Messages sent on that socket may be lost, including subscribes. CometD's clients
// subscribe once per session, so the client needs a new session. The old one accepts other messages
// until it expires, because Faye's client resends unanswered messages and discards any that are then
// refused.
func (s *session) strayedLocked(k *socket) bool {
	return s.state == StateHandshaken && s.shaken != nil && k != nil && s.shaken != k && !s.peer
}

// unbind detaches the session from k, which has closed or now serves another session. A connect held
// on k is dropped, and the session's expiry deadline is set.
func (s *session) unbind(k *socket) { s.detach(k, outcomeClientGone) }

// giveUp lets another session have k. Its client may still wait for a connect that is held there, so that is answered.
func (s *session) giveUp(k *socket) { s.detach(k, outcomeTimeout) }

// holdsConnectOn reports whether the session has a connect held on k.
func (s *session) holdsConnectOn(k *socket) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.held != nil && s.held.sock == k
}

func (s *session) detach(k *socket, why outcome) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sock != k {
		return
	}
	s.leaveSocketLocked()
	k.attach(nil)
	if s.held != nil && s.held.sock == k {
		s.completeLocked(why)
	}
	if s.deadline.IsZero() && s.held == nil {
		s.deadline = time.Now().Add(s.lifetimeLocked())
	}
	s.wakeLocked()
}

// leaveSocketLocked forgets the socket and its unsent replies. With the ack extension the outbox's
// messages are dropped too, since s.acks still has them.
func (s *session) leaveSocketLocked() {
	s.sock = nil
	s.receipts.connectionLost()
	switch p := s.outbox; {
	case p == nil:
	case s.acks != nil:
		p.drop()
	default:
		p.forgetReplies(p.leased, len(p.waiting))
	}
	s.accountLocked()
}

// lease appends the messages that may be sent now to into, and leases them to k's writer until settle
// is called. If nothing was appended, there is no lease.
func (s *session) lease(k *socket, into []*outgoing) []*outgoing {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.sock != k || s.outbox.beingWritten() || s.queue.leased > 0 || s.receipts.blocked():
	case s.outbox.ready():
		s.outbox.writer = k
		return s.lendLocked(&s.outbox.queue, into)
	case !s.connectOnly && s.urgentLocked():
		s.clearLazyLocked()
		return s.lendLocked(&s.queue, into)
	}
	return into
}

func (s *session) lendLocked(q *queue, into []*outgoing) []*outgoing {
	s.dropTooLargeLocked(q)
	if n := s.srv.cfg.WebSocketMessagesPerFrame; n != 1 && s.receipts == nil {
		size := joinedSize
		if s.messageLimit != nil {
			size = min(size, s.messageLimit.max)
		}
		q.join(n, size)
	}
	return q.lease(into)
}

// leaseSent removes the given number of sent messages from the front of the lease.
func (s *session) leaseSent(sent int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.outbox.beingWritten() {
		s.outbox.removeSent(sent)
	} else {
		s.receipts.record(s.queue.waiting[:sent])
		s.queue.removeSent(sent)
	}
}

// settle ends a lease. sent is how many of its messages were written.
func (s *session) settle(sent int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.outbox; p.beingWritten() {
		rest := p.leased - sent
		switch p.settle(sent); {
		case p.writer == s.sock:
		case s.acks != nil:
			p.first(rest) // the next connect reply resends them, or has already queued them again
		default:
			p.forgetReplies(0, rest)
		}
	} else {
		s.receipts.record(s.queue.waiting[:sent])
		back := s.queue.leased > sent
		s.queue.settle(sent)
		s.flushLazy = s.flushLazy || back && s.queue.lazy > 0 // it has waited already
		s.resendLocked()
	}
	s.accountLocked()
	s.wakeLocked()
	s.closeIfSentLocked()
}
