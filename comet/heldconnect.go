package comet

import (
	"time"

	"github.com/halleycomet/halley/bayeux"
)

// heldConnect is a /meta/connect that waits for its answer. It is completed by whichever comes first:
// a message, its timer, a newer connect, the end of the session, a client hang-up, or the comet
// leaving. Completion removes it from the session, under the session's lock. It needs no goroutine:
// completeLocked calls done for HTTP, and queues the reply for WebSocket.
type heldConnect struct {
	// fixed after construction
	connect         // its reply is the one for a normal outcome
	sock    *socket // nil over HTTP
	// done is told the outcome, once, over HTTP only. It is called under the lock of
	// the session, so it must not block, nor call the session.
	done func(outcome)
	// browser is the browser whose limit this connect counts against, if any. HTTP only.
	browser browser

	// holdConnect sets these to say why the connect was not held: its browser holds too many
	// (crowded), or a newer connect has arrived (replaced).
	crowded, replaced bool

	// guarded by the session
	timer *time.Timer
}

// holdConnect holds h for at most d. It returns false instead if h should be answered now: the session
// has ended, messages are waiting for a connect reply, or the browser is at its limit. It also returns
// false if a newer connect has arrived, which a delayed older one must not replace.
func (s *session) holdConnect(h *heldConnect, d time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.state.live() || s.srv.refuses(s) {
		return false
	}
	if h.replaced = h.number != 0 && h.number != s.connects; h.replaced {
		return false
	}
	if s.drain != drainNone && h.sock == nil && !s.hasCalls() || s.deliverableLocked() {
		return false
	}
	s.completeLocked(outcomeReplaced)
	if h.crowded = !s.srv.browsers.add(h.browser); h.crowded {
		return false
	}
	s.deadline = time.Time{}
	s.held = h
	h.timer = time.AfterFunc(d, func() { s.completeHeld(h, outcomeTimeout) })
	return true
}

// completeHeld completes h if it is still held.
func (s *session) completeHeld(h *heldConnect, why outcome) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.held == h {
		s.completeLocked(why)
	}
}

// completeLocked completes the held connect, if there is one, and sets the session's expiry deadline.
func (s *session) completeLocked(why outcome) {
	h := s.held
	if h == nil {
		return
	}
	s.held = nil
	h.timer.Stop()
	s.srv.browsers.remove(h.browser)
	s.deadline = time.Now().Add(s.lifetimeLocked())
	if h.sock == nil {
		h.done(why)
		return
	}
	switch why {
	case outcomeReplaced, outcomeClientGone, outcomeLeaving:
		// No reply, as in CometD. A client that sent a second connect or lost its socket no longer
		// waits for this one. If the comet is leaving, the close code says so.
	default:
		reply := s.connectReplyLocked(h.reply, why)
		if h.message == nil {
			s.replyLocked(h.sock, reply)
		} else {
			// Extensions must run without locks, and the session's lock is held here.
			s.srv.callbacks.start(func() { s.extendAndReply(h.sock, h.message, reply) })
		}
		s.flushLazyLocked()
	}
}

// answerSocket answers a connect that is not held, over a socket.
func (s *session) answerSocket(k *socket, c connect) {
	s.mu.Lock()
	if s.held == nil {
		s.deadline = time.Now().Add(s.lifetimeLocked())
	}
	reply := s.connectReplyLocked(c.reply, outcomeMessages)
	s.mu.Unlock()
	s.extendAndReply(k, c.message, reply)
}

// extendAndReply sends the reply to a connect over a socket, once the extensions have
// seen it.
func (s *session) extendAndReply(k *socket, m *Message, reply bayeux.Reply) {
	reply, ok := s.srv.outgoingReply(m, s, reply)
	if !ok {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.replyLocked(k, reply)
}

func (s *session) replyLocked(k *socket, reply bayeux.Reply) {
	switch {
	case k != s.sock:
	case s.connectOnly:
		s.sendConnectReplyLocked(reply)
		return
	default:
		s.markReplyLocked(&reply, s.mailbox.Waiting())
	}
	k.reply(reply)
}

// answerPoll finishes an HTTP connect, held or not, and returns the reply and the messages that
// precede it. If a newer connect has arrived, the messages are left for that one, because the client
// is waiting for its answer instead.
func (s *session) answerPoll(reply bayeux.Reply, why outcome, number int) (bayeux.Reply, []*outgoing) {
	s.mu.Lock()
	defer s.mu.Unlock()
	reply = s.connectReplyLocked(reply, why)
	if number != 0 && number != s.connects {
		return reply, nil
	}
	if s.held == nil {
		s.deadline = time.Now().Add(s.lifetimeLocked())
		if why == outcomeCrowded {
			s.deadline = s.deadline.Add(max(0, s.srv.cfg.MultiSessionInterval))
		}
	}
	if s.pushesLocked() {
		return reply, nil
	}
	messages := s.takeLocked(&reply)
	return reply, messages
}
