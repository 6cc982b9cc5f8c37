package comet

import (
	"sync"
	"time"

	"github.com/halleycomet/halley/comet/internal/mailbox"
	"github.com/halleycomet/halley/internal/net/wsframe"
)

// A balancer that drains this comet takes each WebSocket away with a close frame that says so (wsframe.MaskedMoved).
// Its client will not use the session again. So the close is answered only after all queued messages, and the session
// ends as in a drain of the comet's own.

// moveGrace is how long that waits for the results of remote calls. The balancer waits for 5 s.
const moveGrace = 4 * time.Second

// moveOut handles such a close frame. It returns false if the socket has no client's session to end.
func (k *socket) moveOut() bool {
	session := k.attached()
	if session == nil || session.peer || k.moving {
		return false
	}
	move := sync.OnceFunc(func() {
		session.failCalls()
		k.srv.forget(session)
		if !session.sendLast(k) {
			k.close(wsframe.GoingAway, "")
		}
	})
	k.moving = true
	late := time.AfterFunc(moveGrace, move)
	session.afterCalls(func() {
		late.Stop()
		move()
	})
	return true
}

// sendLast sends all that is queued over k, whatever it would otherwise wait for, and then closes k.
func (s *session) sendLast(k *socket) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.drain, s.moved = drainDone, true
	s.completeLocked(outcomeLeaving)
	if s.sock != k || !s.state.live() {
		return false
	}
	s.deadline = time.Time{} // until the socket has closed
	if s.connectOnly {
		s.mailbox.SetRule(mailbox.AtOnce) // no acknowledgement will come, and nothing will be sent again
		s.releaseLocked(nil)
		s.accountLocked()
	}
	s.flushLazyLocked()
	s.wakeLocked()
	s.closeIfSentLocked()
	return true
}

// closeIfSentLocked closes the socket of a moved session once its last message is written.
func (s *session) closeIfSentLocked() {
	if s.moved && s.sock != nil && s.mailbox.Idle() && (s.connectOnly || s.mailbox.Queued() == 0) {
		s.sock.close(wsframe.GoingAway, "")
	}
}
