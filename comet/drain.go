package comet

import (
	"context"
	"time"

	"go.uber.org/zap"
	"golang.org/x/time/rate"

	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/sleep"
)

const (
	// drainPause is how long Drain waits before it looks again at the sessions that
	// could not be told yet.
	drainPause = 20 * time.Millisecond
	// drainShare is the fraction of Drain's time within which every session starts draining. The rest
	// is left for sessions that cannot be drained at once.
	drainShare = 0.75
	// drainGrace is how long to wait for the next connect of a client that has none held. A client
	// that is silent for longer, and has nothing queued, need not be told to move.
	drainGrace = 2 * time.Second
)

// Drain sends clients to other comets, gracefully and at a limited rate. It returns the number of
// clients not yet told to move, which is 0 unless ctx ends first. Once Drain is called, handshakes are
// refused with the advice to handshake elsewhere. Each session is served as usual until it is drained:
//
//   - A held connect is answered with 402 and advice to handshake, together with the messages queued for
//     the session.
//   - A socket gets the messages queued for its session, and is closed with 1012. A client that has just handshaken is
//     first given time to subscribe.
//   - The next connect of any other session is answered like a held one. If nothing is queued for the session, Drain
//     waits at most 2 s for that connect.
//
// A session with the ack extension is drained only after it has acknowledged everything. Messages that a client sent
// before it was drained are still accepted, and Drain waits for the store to keep those on durable channels.
// A session first gets the results of its remote calls. If it keeps calling for 2 s, further calls are refused.
//
// The rate is [Config.DrainRate], or higher if ctx's deadline requires it. Other comets stay linked, so they still get
// what the remaining clients publish. After Drain, call [Server.Leave], stop the cloud if there is one, and then end
// the context of Serve or Run.
func (s *Server) Drain(ctx context.Context) (left int) {
	s.draining.Store(true)
	defer s.durable.awaitAppends(ctx) // comets that do not read the store need the links for them
	left = s.drainAll(ctx, s.sessions.ordinary())
	for s.calls.busy() && ctx.Err() == nil { // those of clients that have gone
		sleep.For(ctx, drainPause)
	}
	return left
}

// drainAll drains sessions at a limited rate, and returns how many were not done when ctx ended.
func (s *Server) drainAll(ctx context.Context, waiting []*session) (left int) {
	if len(waiting) == 0 {
		return 0
	}
	began, total := time.Now(), len(waiting)
	perSecond := drainRate(ctx, s.cfg.DrainRate, total)
	s.log.Info("draining", zap.Int("sessions", total), zap.Int("per_second", int(perSecond)))
	limit := rate.NewLimiter(rate.Limit(perSecond), 1+int(perSecond*drainPause.Seconds()))
	var draining []drainingSession
	for looked := began; len(waiting) > 0 && limit.Wait(ctx) == nil; waiting = waiting[1:] {
		now := time.Now()
		s.drainSession(waiting[0])
		draining = append(draining, drainingSession{waiting[0], now})
		if now.Sub(looked) > drainPause {
			draining, looked = s.stillDraining(draining), now
		}
	}
	for {
		if draining = s.stillDraining(draining); len(draining) == 0 || ctx.Err() != nil {
			break
		}
		sleep.For(ctx, drainPause)
	}
	left = len(waiting) + len(draining)
	s.log.Info("drained", zap.Int("sessions", total-left), zap.Int("left", left), zap.Duration("after", time.Since(began)))
	return left
}

// drainingSession is a session that is being drained, and since when.
type drainingSession struct {
	session *session
	since   time.Time
}

// drainRate is how many sessions are drained in a second.
func drainRate(ctx context.Context, configured, sessions int) float64 {
	perSecond := float64(configured)
	if deadline, ok := ctx.Deadline(); ok {
		seconds := max(drainShare*time.Until(deadline).Seconds(), 0.001)
		perSecond = max(perSecond, float64(sessions)/seconds)
	}
	return perSecond
}

// drainSession begins to drain a session, and ends it if its client can be told now.
func (s *Server) drainSession(session *session) {
	sock, done := session.beginDrain()
	if !done {
		return // the client will be told on its next connect
	}
	s.forget(session)
	session.complete(outcomeLeaving)
	if sock != nil {
		sock.close(wsframe.Restart, "the comet is shutting down")
	}
}

// stillDraining filters out the drained sessions and removes their subscriptions, since their clients
// are served elsewhere by now.
func (s *Server) stillDraining(draining []drainingSession) []drainingSession {
	now := time.Now()
	left := draining[:0]
	for _, d := range draining {
		if d.session.drained(now, now.Sub(d.since) > drainGrace) {
			s.forget(d.session)
			continue
		}
		if d.session.canDrain() {
			s.drainSession(d.session)
		}
		left = append(left, d)
	}
	return left
}

// forget removes a session's subscriptions without ending the session.
func (s *Server) forget(session *session) {
	left := s.channels.forget(session)
	s.channels.announce(s.cloud)
	for _, channel := range left {
		s.unsubscribed(session, channel, nil)
	}
}

// drainState is the progress of a session's drain. Draining does not change the session's [State], so
// messages that the client has already sent are still accepted.
type drainState uint8

const (
	drainNone drainState = iota
	// drainDue: its client is told to go elsewhere as soon as it can be.
	drainDue
	// drainDone: the client has been told, or need not be. Further connects get a 402.
	drainDone
)

// beginDrain starts draining the session. If done is true, the caller must tell the client now, by
// completing its held connect or closing its socket.
func (s *session) beginDrain() (sock *socket, done bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.drain = max(s.drain, drainDue)
	switch {
	case s.drain == drainDone || s.held == nil && s.sock == nil || s.joiningLocked() || s.hasCalls():
		return nil, false
	case !s.losesNothingLocked():
		// Use this connect to deliver queued or unacknowledged messages, and the next one to tell the
		// client to move.
		s.completeLocked(outcomeTimeout)
		return nil, false
	}
	s.drain = drainDone
	return s.sock, true
}

// canDrain reports whether beginDrain would return done now.
func (s *session) canDrain() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.drain == drainDue && (s.held != nil || s.sock != nil) && s.losesNothingLocked() && !s.joiningLocked()
}

// joiningLocked reports whether a WebSocket client has only just completed its handshake. A client
// subscribes before its second connect. On another socket those subscribes would be refused, and
// Faye's clients do not retry them.
func (s *session) joiningLocked() bool {
	return s.sock != nil && s.connects < 2 && time.Since(time.UnixMilli(s.created)) < drainGrace
}

// drainByReplyLocked reports whether the connect reply being built should tell the client to move. A
// WebSocket client is told by the close frame instead, because after a reply it would handshake on the
// same socket.
func (s *session) drainByReplyLocked() bool {
	if s.drain == drainDue && s.sock == nil && s.losesNothingLocked() {
		s.drain = drainDone
	}
	return s.drain == drainDone
}

// losesNothingLocked reports whether the client can be told to move without losing messages: none
// await acknowledgement, and any queued ones will be sent before the answer or close frame. Messages
// that need a connect reply are not sent before a close frame. The result of a running call counts as a message.
func (s *session) losesNothingLocked() bool {
	return !s.hasCalls() && (!s.acknowledgedLocked() && (s.sock == nil || !s.connectOnly) || s.waitingLocked() == 0)
}

// drained reports whether Drain can stop waiting for the session. A client is not expected back if its
// last connect, or the start of its drain (overdue), was more than drainGrace ago.
func (s *session) drained(now time.Time, overdue bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.drain == drainDue && s.held == nil && s.sock == nil && s.waitingLocked() == 0 && s.losesNothingLocked() && !s.deadline.IsZero() &&
		(overdue || now.Sub(s.deadline.Add(-s.lifetimeLocked())) > drainGrace) {
		s.drain = drainDone
	}
	return s.drain == drainDone || !s.state.live()
}
