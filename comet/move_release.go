package comet

import (
	"cmp"
	"context"
	"crypto/subtle"
	"slices"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/web/movewire"
)

// How the old comet stops serving a released session: its requests end, and its WebSocket closes.

// finishServing lets the requests, calls and appends end that began before the release. Then it closes the WebSocket, so that
// their replies come before the close frame.
func (d *departure) finishServing(ctx context.Context) movewire.Reason {
	ctx, cancel := context.WithTimeout(ctx, moveTimeout)
	defer cancel()
	if why := d.mover.await(ctx, d.sessionMove, d.session.isAtRest); why != "" {
		d.session.failCalls()
		return replaceTimeout(why, movewire.Busy)
	}
	d.sock = cmp.Or(d.session.socket(), d.sock)
	if d.sock == nil {
		return ""
	}
	d.isInStep = d.session.isInStep()
	d.sock.close(wsframe.Restart, string(movewire.Departed))
	if why := d.await(ctx, nil, d.sock.hasEnded); why != "" {
		return replaceTimeout(why, movewire.Connection)
	}
	if !d.sock.hasClosedInOrder() {
		return movewire.Connection // what was written to it may be lost
	}
	d.session.noteWrittenAsArrived(d.isInStep)
	return ""
}

// isAtRest reports whether nothing is under way for the session that could change it, or that its client awaits a reply to.
func (s *session) isAtRest() bool {
	s.mu.Lock()
	hasExchanges := s.exchanges > 0
	s.mu.Unlock()
	return !hasExchanges && !s.hasCalls() && !s.hasAppends()
}

// isInStep reports whether the session's client counts its messages, and gets all that it has yet to count over its present WebSocket.
func (s *session) isInStep() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.isCountingClientLocked() && s.sock != nil && s.mailbox.Flowing()
}

// noteWrittenAsArrived is for a session whose WebSocket has closed in order. The messages that a counting client has yet to
// count need not travel. If it lacks one after all, it has to handshake, as after any eviction.
func (s *session) noteWrittenAsArrived(isInStep bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if isInStep {
		s.mailbox.Evict(0, 0)
		s.mailboxChangedLocked()
	}
	if s.follower != nil {
		s.follower.cursors.ReplayArrived()
	}
}

// enterExchange begins a request or frame of the session, after which leaveExchange must follow. If the session is moving,
// it returns that move instead.
func (s *session) enterExchange(viaBalancer bool) *sessionMove {
	s.mu.Lock()
	defer s.mu.Unlock()
	if mv := s.move.Load(); mv != nil {
		return mv
	}
	s.exchanges++
	s.viaBalancer = viaBalancer
	return nil
}

// extendExchange counts work that outlasts the current exchange, after which another leaveExchange must follow.
func (s *session) extendExchange() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.exchanges++
}

func (s *session) leaveExchange() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.exchanges--
	if mv := s.move.Load(); mv != nil {
		mv.wake()
	}
}

// dropIfReleased drops a frame that the client has sent before it could see its socket close for a move, and reports whether it did.
func (k *socket) dropIfReleased(messages []bayeux.Message) bool {
	if k.srv.mover == nil {
		return false
	}
	mv := k.currentMove()
	if mv != nil && slices.ContainsFunc(messages, changesSession) {
		mv.fail(movewire.Subscription)
	}
	return mv != nil
}

// handleReleaseOrder reports whether the text of a ping orders the release of the socket's session, and carries that out.
func (k *socket) handleReleaseOrder(text []byte) bool {
	m := k.srv.mover
	if m == nil || subtle.ConstantTimeCompare(text, []byte(movewire.ReleaseText(m.key))) == 0 {
		return false
	}
	session := k.currentSession()
	if session == nil || session.peer {
		k.close(wsframe.GoingAway, "")
		return true
	}
	if !k.isTakenAway {
		k.isTakenAway = true
		k.srv.callbacks.Go(func() {
			if !m.release(session) {
				k.dismissSession(session, dismissalGrace-drainGrace)
			}
		})
	}
	return true
}

// setMove notes that the socket's session has been released.
func (k *socket) setMove(mv *sessionMove) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.move = mv
}

func (k *socket) currentMove() *sessionMove {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.move
}

// hasEnded reports whether the socket neither reads nor writes any more, and has left its session.
func (k *socket) hasEnded() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.closed && k.session == nil
}

// hasClosedInOrder reports whether the close frame was written, and the other side has closed too.
func (k *socket) hasClosedInOrder() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.closeFrameSent && k.peerEnded
}
