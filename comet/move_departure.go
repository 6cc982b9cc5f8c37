package comet

import (
	"context"
	"maps"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/comet/internal/move"
	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/sleep"
	"github.com/halleycomet/halley/internal/web/movewire"
)

// The old comet's part in a move. move_attempt.go has what happens between a claim and the Cut.

const (
	// claimTimeout is how long a released session waits for a claim at least, beyond its client's interval. Faye's client
	// pauses for 5 s after it has lost its WebSocket.
	claimTimeout = 7 * time.Second
	// promptClaim is the time within which a client that was present is expected at its new comet.
	promptClaim = time.Second
	// departureMemory is how long the old comet can say where a session has gone. It outlasts any claim that crosses the move.
	departureMemory = 10 * time.Second
)

// departure is what the goroutine of a move at the old comet works with.
type departure struct {
	*sessionMove
	mover     *mover
	session   *session
	sock      *socket    // the session's at the release, or nil
	seen      time.Time  // when the client was last known to be there
	isInStep  bool       // see session.isInStep; as it was before sock was closed
	expires   time.Time  // when the session ends unless its client has come back
	pace      *move.Pace // nil if a balancer paces the moves
	turn      *move.Turn
	memory    moveReservation
	seenLinks map[string]uint64 // see noteLinks
}

// releaseNow stops serving a session, and begins its move. Otherwise it changes nothing, and returns the result of obstacleTo.
func (m *mover) releaseNow(session *session, pace *move.Pace) (why movewire.Reason, mayPass bool) {
	for {
		if mv := session.move.Load(); mv != nil && !mv.arrives {
			return "", false
		}
		if why, mayPass := m.obstacleTo(session); why != "" {
			return why, mayPass
		}
		d := &departure{sessionMove: newSessionMove(session.id, false), mover: m, session: session, pace: pace}
		if d.begin() {
			return "", false
		}
	}
}

// tryRelease carries out an order that the balancer repeats if the session stays and mayPass is true.
func (m *mover) tryRelease(session *session) (isReleased, mayPass bool) {
	why, mayPass := m.releaseNow(session, nil)
	if why != "" && !mayPass {
		m.countStay(session, why)
	}
	return why == "", mayPass
}

// release carries out an order after which the client is dismissed if its session stays. It may wait for drainGrace.
func (m *mover) release(session *session) bool {
	ctx, cancel := context.WithTimeout(m.srv.life, drainGrace)
	defer cancel()
	for {
		why, mayPass := m.releaseNow(session, nil)
		if why == "" {
			return true
		}
		if !mayPass || !sleep.For(ctx, drainPause) {
			m.countStay(session, why)
			return false
		}
	}
}

// countStay counts a session that was to move and does not. A balancer may ask again at each poll.
func (m *mover) countStay(session *session, why movewire.Reason) {
	session.mu.Lock()
	isNew := !session.hasStayed && session.state.isLive()
	session.hasStayed = true
	session.mu.Unlock()
	if isNew {
		m.countDeparture(why)
	}
}

// begin releases the session and starts the move, unless an obstacle has just come up.
func (d *departure) begin() bool {
	m, s := d.mover, d.session
	memory := s.memoryForMove()
	m.hasReleased.Store(true)
	s.mu.Lock()
	defer s.mu.Unlock()
	if why, _ := s.obstacleToMoveLocked(); why != "" {
		return false
	}
	d.sock = s.sock
	d.seen = time.Now()
	if s.sock == nil && !s.deadline.IsZero() {
		d.seen = s.deadline.Add(-s.lifetimeLocked())
	}
	d.attempts.awaitedUntil = d.seen.Add(s.interval + claimTimeout)
	d.expires = d.seen.Add(max(s.interval+claimTimeout, s.lifetimeLocked()+s.readingTimeLocked()))
	d.turn = d.pace.Begin()
	d.memory.backlog = &m.srv.backlog
	d.memory.resize(memory) // Each attempt makes sure of it.
	s.move.Store(d.sessionMove)
	if s.held != nil && s.held.sock == nil {
		s.endHeldConnectLocked(outcomeTimeout) // so that the client's next request comes, and leads to the claim
	}
	if d.sock != nil {
		d.sock.setMove(d.sessionMove)
	}
	m.pending.Add(1)
	m.mu.Lock()
	m.departures[s.id] = d.sessionMove
	m.mu.Unlock()
	if !m.srv.callbacks.Go(func() { d.finish(d.run(m.srv.life)) }) {
		m.pending.Add(-1) // the comet has stopped, and closes everything
	}
	return true
}

// run takes the move through its steps, and returns why it has failed, or nothing.
func (d *departure) run(ctx context.Context) movewire.Reason {
	released := time.Now()
	why := d.finishServing(ctx)
	if why == movewire.Busy {
		d.mover.takeBack(d.sessionMove, why)
	} else if why != "" {
		return why
	}
	d.extendWait(time.Since(released))
	if why := d.awaitClient(ctx); why != "" {
		return why
	}
	offer := d.makeAttempts(ctx)
	if offer == nil {
		return d.failed()
	}
	ctx, cancel := context.WithTimeout(ctx, moveTimeout)
	defer cancel()
	if why := d.cut(ctx, offer); why != "" {
		return why
	}
	return d.handOver(ctx, offer)
}

func replaceTimeout(why, by movewire.Reason) movewire.Reason {
	if why == movewire.Timeout {
		return by
	}
	return why
}

// extendWait gives the client back the time in which it has waited for this comet.
func (d *departure) extendWait(by time.Duration) {
	d.expires = d.expires.Add(by)
	d.update(func() { d.attempts.awaitedUntil = d.attempts.awaitedUntil.Add(by) })
}

// awaitClient waits until the client's next request has led to a claim. If that takes long, other moves may begin meanwhile.
func (d *departure) awaitClient(ctx context.Context) movewire.Reason {
	prompt, cancel := context.WithDeadline(ctx, d.seen.Add(promptClaim))
	defer cancel()
	if d.awaitClaim(prompt) == "" {
		return ""
	}
	d.turn.End()
	d.turn = nil
	d.memory.resize(0)
	alive, stop := context.WithDeadline(ctx, d.expires)
	defer stop()
	return replaceTimeout(d.awaitClaim(alive), movewire.ClientAbsent)
}

// cut has all comets divide their messages. It returns when this comet has queued all that comes before the marks.
//
// The other comets are asked from here, behind whatever the client has published here. So each has delivered that before the
// new comet, which awaits their marks, accepts the client's next message.
func (d *departure) cut(ctx context.Context, offer *move.Offer) movewire.Reason {
	m := d.mover
	position := max(d.message(move.Ready).Position, m.srv.storeHead(offer))
	cut := &move.Message{Kind: move.Cut, Session: d.id, To: d.partner.id}
	m.putMarks(d.session, cut, maps.Values(m.peers()))()
	return m.await(ctx, d.sessionMove, func() bool { return d.hasAllMarks() && m.srv.hasDeliveredFromStore(position) })
}

// handOver ends the session here, and sends its state to the new comet.
func (d *departure) handOver(ctx context.Context, offer *move.Offer) movewire.Reason {
	m := d.mover
	state, why := d.session.endForMove(offer)
	if why != "" {
		return why
	}
	state.IsInStep = d.isInStep
	m.srv.forgetSession(d.session, CauseMoved)
	if why := m.sendWhole(ctx, d.sessionMove, d.partner, move.Handed, state); why != "" {
		return why
	}
	d.update(func() { d.step = stepHanded })
	return m.await(ctx, d.sessionMove, func() bool { return d.message(move.Done) != nil })
}

// finish records the end of the move, and forgets it a while later.
func (d *departure) finish(why movewire.Reason) {
	m, mv := d.mover, d.sessionMove
	staysHere := why == "" && d.isTakenBack()
	if staysHere {
		why = d.serveAgain()
		staysHere = why == ""
	}
	forget := func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.departures[mv.id] == mv {
			delete(m.departures, mv.id)
		}
	}
	if staysHere {
		forget()
	} else {
		m.countDeparture(d.conclude(why))
		time.AfterFunc(departureMemory, forget)
	}
	if staysHere || why.MayPass() {
		d.turn.Fail()
	} else {
		d.turn.End()
	}
	d.memory.resize(0)
	m.pending.Add(-1)
	close(d.done)
}

// conclude returns the result of the move. After a failure it ends the session, unless that is for the new comet to decide.
func (d *departure) conclude(why movewire.Reason) movewire.Reason {
	m := d.mover
	var isHanded bool
	var partner string
	d.update(func() {
		isHanded = d.step == stepHanded
		partner = d.partner.id
		if !isHanded {
			d.failLocked(why)
		}
	})
	if !isHanded {
		m.srv.endUnmovedSession(d.session)
		m.send(m.peers()[partner], &move.Message{Kind: move.End, Session: d.id, Reason: why})
		m.srv.log.Debug("a session has not moved", zap.String("session", shortID(d.id)), zap.String("reason", string(why)))
	}
	if d.sock != nil {
		d.sock.close(wsframe.Restart, "")
	}
	if why == "" || d.message(move.Done) != nil {
		return movewire.Continued
	}
	return why
}
