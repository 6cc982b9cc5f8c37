package comet

import (
	"context"
	"time"

	"go.uber.org/zap"
	"golang.org/x/time/rate"

	"github.com/halleycomet/halley/internal/wsframe"
)

const (
	// drainPause is how long Drain waits before it looks again at the sessions that
	// could not be told yet.
	drainPause = 20 * time.Millisecond
	// drainShare is the part of the time given to Drain in which it begins with all
	// sessions, so that those that cannot be drained at once have some time, too.
	drainShare = 0.75
	// drainGrace is how long a client that holds no connect has for its next one.
	// Who is silent for longer, and has nothing waiting, need not be told.
	drainGrace = 2 * time.Second
)

// Drain sends clients to other comets, gracefully and at a limited rate. It returns the number of
// clients not yet told to move, which is 0 unless ctx ends first. Once Drain is called, handshakes are
// refused with the advice to handshake elsewhere. Each session is served as usual until it is drained:
//
//   - A held connect is answered with 402 and advice to handshake, together with the messages queued for
//     the session.
//   - A socket gets the messages queued for its session, and is closed with 1012. A new client first gets
//     the time to subscribe.
//   - The next connect of any other session is answered in the same way. Drain does not wait for it if
//     nothing is queued for the session.
//
// A session with the ack extension is drained only after it has acknowledged everything. What a
// client has sent by then is still accepted.
//
// The rate is [Config.DrainRate], or higher if ctx's deadline requires it. Other comets stay linked, so
// they still get what the remaining clients publish. After Drain, call [Server.Leave] and end Run's
// context.
func (s *Server) Drain(ctx context.Context) (left int) {
	s.draining.Store(true)
	waiting := s.sessions.ordinary()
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
		pause(ctx, drainPause)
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

// pause waits for d, or for the end of ctx.
func pause(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

// drainSession begins to drain a session, and ends it if its client can be told now.
func (s *Server) drainSession(session *session) {
	sock, done := session.beginDrain()
	if !done {
		return // its next connect tells it
	}
	s.forget(session)
	session.complete(outcomeLeaving)
	if sock != nil {
		sock.close(wsframe.Restart, "the comet is shutting down")
	}
}

// stillDraining drops the sessions that are drained. They are subscribed to nothing any
// more: their clients are served elsewhere by now.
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

// forget ends the subscriptions of a session that goes on otherwise.
func (s *Server) forget(session *session) {
	left := s.channels.forget(session)
	s.channels.announce(s.cloud)
	for _, channel := range left {
		s.unsubscribed(session, channel, nil)
	}
}

// drainState is how far a session is drained. Its [State] does not change by that: what
// its client has sent already is still taken.
type drainState uint8

const (
	drainNone drainState = iota
	// drainDue: its client is told to go elsewhere as soon as it can be.
	drainDue
	// drainDone: its client has been told, or need not be. A connect is unknown.
	drainDone
)

// beginDrain begins to drain the session. done says that its client is told now, by its held
// connect, which the caller completes, or by its socket, which the caller closes.
func (s *session) beginDrain() (sock *socket, done bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.drain = max(s.drain, drainDue)
	switch {
	case s.drain == drainDone || s.held == nil && s.sock == nil || s.joiningLocked():
		return nil, false
	case !s.losesNothingLocked():
		// What waits, or is not acknowledged, takes this connect; the next one is told.
		s.completeLocked(outcomeTimeout)
		return nil, false
	}
	s.drain = drainDone
	return s.sock, true
}

// canDrain tells whether beginDrain would have it done now.
func (s *session) canDrain() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.drain == drainDue && (s.held != nil || s.sock != nil) && s.losesNothingLocked() && !s.joiningLocked()
}

// joiningLocked tells whether a client on a socket has only just shaken hands. What it subscribes to comes before its
// second connect, and Faye's clients do not ask again for what was refused, as it would be on another socket.
func (s *session) joiningLocked() bool {
	return s.sock != nil && s.connects < 2 && time.Since(time.UnixMilli(s.created)) < drainGrace
}

// drainByReplyLocked is for a connect that is being answered: whether the answer tells the
// client to go. On a socket it does not: the client would handshake on the same one.
// It is told by the close frame.
func (s *session) drainByReplyLocked() bool {
	if s.drain == drainDue && s.sock == nil && s.losesNothingLocked() {
		s.drain = drainDone
	}
	return s.drain == drainDone
}

// losesNothingLocked tells whether the client loses nothing if it is told now: all that it
// is to acknowledge has been, and what waits goes ahead of the answer or of the close
// frame. Ahead of that goes only what may leave without a connect reply.
func (s *session) losesNothingLocked() bool {
	return s.acks == nil && (s.sock == nil || !s.connectOnly) || s.waitingLocked() == 0
}

// drained tells whether nothing is to be waited for. A client that has not connected
// since long before its drain began, or for the grace since then, is not expected to.
func (s *session) drained(now time.Time, overdue bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.drain == drainDue && s.held == nil && s.sock == nil && s.waitingLocked() == 0 && s.losesNothingLocked() && !s.deadline.IsZero() &&
		(overdue || now.Sub(s.deadline.Add(-s.lifetimeLocked())) > drainGrace) {
		s.drain = drainDone
	}
	return s.drain == drainDone || !s.state.live()
}
