package comet

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
)

// The ways in which a session ends.

// remove ends a session. In order, it stops queueing messages, unregisters the session, removes its
// subscriptions, and notifies the listeners (unless it is a peer). ok is false if the session had
// already ended. The caller must complete the held connect.
func (s *Server) remove(session *session, e event, drop bool, goodbye *outgoing, why Cause) (waiting int, ok bool) {
	if waiting, ok = session.end(e, drop, goodbye); !ok {
		return 0, false
	}
	s.sessions.remove(session)
	left := s.channels.forget(session)
	if !session.peer { // peers change no interest
		s.channels.announce(s.cloud)
		s.removed(session, left, why)
	}
	return waiting, true
}

// peerGone tells the cloud that a peer is gone.
func (s *Server) peerGone(session *session, disconnected bool) {
	if session.peer && s.cloud != nil {
		s.cloud.PeerGone(session.id, disconnected)
	}
}

// overflow handles a message that did not fit in a session's queue. It drops the message or cuts the
// session, according to FullQueue. The ack extension promises delivery, so with it a message is
// dropped only if it is too large for the client, or unreadable.
func (s *Server) overflow(session *session, why Drop, o *outgoing) (cut bool) {
	if why == DropUnreadable {
		s.dropUnreadable(session, o)
		return false
	}
	if why == DropTooLarge {
		s.tooLarge(session, o.largeOrSize())
		return false
	}
	if s.cfg.FullQueue == FullQueueDrop && !session.acknowledged() {
		s.dropped(why, 1)
		if suppressed, ok := s.queueWarnings.Allow(time.Now()); ok {
			s.log.Warn("messages dropped: a queue is full", zap.String("reason", string(why)),
				zap.String("session", shortID(session.id)), zap.Bool("peer", session.peer), zap.Int("suppressed", suppressed))
		}
		return false
	}
	s.cut(session, why)
	return true
}

// cut ends a session whose queue is full. Its client is told to handshake when it
// comes next; a socket that it does not read is closed.
func (s *Server) cut(session *session, why Drop) {
	waiting, ok := s.remove(session, eventEnd, true, nil, CauseQueue)
	if !ok {
		return
	}
	session.complete(outcomeCut)
	if k := session.socket(); k != nil {
		k.retire()
	}
	s.dropped(why, waiting+1)
	s.stats.cuts.WithLabelValues(string(why)).Inc()
	s.log.Warn("session cut: its queue is full", zap.String("reason", string(why)),
		zap.String("session", shortID(session.id)), zap.Bool("peer", session.peer), zap.Int("messages", waiting))
	s.peerGone(session, false)
}

// sweepUntil sweeps periodically until ctx ends.
func (s *Server) sweepUntil(ctx context.Context) {
	ticker := time.NewTicker(s.cfg.SweepPeriod)
	defer ticker.Stop()
	for {
		select {
		case now := <-ticker.C:
			// now is when the tick was due. If the process was frozen, that time excludes the freeze,
			// and what clients sent meanwhile is read before the next tick.
			s.sweep(now)
			s.conns.CloseExpired(now)
		case <-ctx.Done():
			return
		}
	}
}

// sweep ends expired sessions. As in CometD, clients are not notified: one that comes back gets a 402.
func (s *Server) sweep(now time.Time) {
	for _, k := range s.sessions.idle(now.Add(-s.cfg.WebSocketIdleTimeout)) {
		k.abort()
	}
	for _, session := range s.sessions.all() {
		why, over := session.expired(now)
		if !over {
			continue
		}
		waiting, ok := s.remove(session, eventExpire, true, nil, CauseExpired)
		if !ok {
			continue
		}
		session.complete(outcomeCut)
		if waiting > 0 {
			s.dropped(why, waiting)
		}
		s.stats.cuts.WithLabelValues(string(why)).Inc()
		s.peerGone(session, false)
	}
}

// DropSession ends a session. As with CometD's ServerSession.disconnect, its client gets a /meta/disconnect without an
// id, and its connect is answered with advice none. PeerGone is not called for it. Unknown ids are ignored.
func (s *Server) DropSession(id string) {
	if session := s.sessions.find(id); session != nil {
		s.disconnect(session)
	}
}

func (s *Server) disconnect(session *session) {
	willBeTaken := session.willBeTaken()
	waiting, ok := s.remove(session, eventEnd, false, disconnected, CauseServer)
	if !ok {
		return
	}
	why := DropServer
	if session.peer {
		why = DropReplaced
	}
	if !willBeTaken && waiting > 0 {
		s.dropped(why, waiting)
	}
	s.stats.cuts.WithLabelValues(string(why)).Inc()
	session.complete(outcomeEnded)
}

// willBeTaken reports whether the queued messages would still be delivered if the session ended now:
// by a socket, by a connect that is held or being handled, or by the answer to another request. Later
// requests will not find the session.
func (s *session) willBeTaken() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sock != nil || s.held != nil || s.batches > 0 || s.deadline.IsZero()
}

func (s *Server) dropped(why Drop, n int) {
	s.stats.drops.WithLabelValues(string(why)).Add(float64(n))
}

// disconnect handles /meta/disconnect. The session ends now. Over HTTP its held
// connect is completed after this reply is under way: CometD's JavaScript client
// gives up on its disconnect when the connect is answered first. On a WebSocket it
// is completed before, as CometD's server does it: that client closes its socket at
// this reply only if no connect is outstanding, and never later.
func (x *exchange) disconnect(reply bayeux.Reply) bayeux.Reply {
	session := x.session
	if _, ok := x.srv.remove(session, eventEnd, false, nil, CauseClient); ok {
		if x.transport == webSocket {
			session.complete(outcomeEnded)
		} else {
			x.afterReply = append(x.afterReply, func() { session.complete(outcomeEnded) })
		}
		x.srv.peerGone(session, true)
	}
	reply.Successful = true
	return reply
}

// disconnected tells a client that the server ended its session. It has no id, which is how CometD's
// clients distinguish it from a reply.
var disconnected = &outgoing{json: []byte(`{"channel":"` + bayeux.MetaDisconnect + `","successful":true}`)}

// Expire ends the session as if its client had not connected in time. Its held connect, or its next
// one, is answered with 402 and advice to handshake. Unlike after [Session.Disconnect], the client
// returns with a new session. Queued messages are lost, and counted with [DropServer]. Listeners
// get [CauseExpired].
func (h *Session) Expire() {
	s, session := h.srv, (*session)(h)
	waiting, ok := s.remove(session, eventExpire, true, nil, CauseExpired)
	if !ok {
		return
	}
	session.complete(outcomeCut)
	if waiting > 0 {
		s.dropped(DropServer, waiting)
	}
	s.stats.cuts.WithLabelValues(string(DropServer)).Inc()
}
