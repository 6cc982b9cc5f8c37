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

// The old comet's part in a move.

const (
	// claimTimeout is how long a released session waits for a claim, beyond its client's interval. Faye's client pauses for
	// 5 s after it has lost its WebSocket.
	claimTimeout = 7 * time.Second
	// promptClaim is the time within which a client that was present is expected at its new comet.
	promptClaim = time.Second
	// departureMemory is how long the old comet can say where a session has gone. It outlasts any claim that crosses the move.
	departureMemory = 10 * time.Second
)

// departure is what the goroutine of a move at the old comet works with.
type departure struct {
	*sessionMove
	mover    *mover
	session  *session
	sock     *socket   // the session's at the release, or nil
	seen     time.Time // when the client was last known to be there
	isInStep bool      // see session.isInStep; as it was before sock was closed
	settled  func()    // called when the move no longer costs work, or waits for a client that is slow to come
}

// release stops serving a session, and begins its move. It returns false if the session stays, in which case nothing has
// changed. It may wait for drainGrace. settled is called at least once, see departure.
func (m *mover) release(ctx context.Context, session *session, settled func()) bool {
	d := &departure{sessionMove: newSessionMove(session.id, false), mover: m, session: session, settled: settled}
	patience := drainGrace
	if deadline, ok := ctx.Deadline(); ok {
		patience = min(patience, time.Until(deadline)/4) // leave time to drain the session instead
	}
	waiting, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		if mv := session.move.Load(); mv != nil && !mv.arrives {
			settled()
			return true
		}
		why, mayPass := m.obstacleTo(session)
		if why == "" && d.begin(ctx) {
			return true
		}
		if why != "" && (!mayPass || !sleep.For(waiting, drainPause)) {
			m.countStay(session, why)
			settled()
			return false
		}
	}
}

// tryRelease is release without the wait. If the session stays, mayPass says whether to try again later.
func (m *mover) tryRelease(session *session) (isReleased, mayPass bool) {
	if why, mayPass := m.obstacleTo(session); why != "" && mayPass {
		return false, true
	}
	return m.release(m.srv.life, session, func() {}), false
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
func (d *departure) begin(ctx context.Context) bool {
	m, s := d.mover, d.session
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
	if !m.srv.callbacks.Go(func() { d.finish(d.run(ctx)) }) {
		m.pending.Add(-1) // the comet has stopped, and closes everything
	}
	return true
}

// run takes the move through its steps, and returns why it has failed, or nothing.
func (d *departure) run(ctx context.Context) movewire.Reason {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(d.mover.srv.life, cancel)()
	if why := d.finishServing(ctx); why != "" {
		return why
	}
	if why := d.awaitClaim(ctx); why != "" {
		return why
	}
	if d.isTakenBack() {
		return ""
	}
	ctx, stop := context.WithTimeout(ctx, moveTimeout)
	defer stop()
	offer, why := d.sendOffer(ctx)
	if why != "" {
		return why
	}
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

// awaitClaim waits until the client's next request has reached another comet.
func (d *departure) awaitClaim(ctx context.Context) movewire.Reason {
	d.session.mu.Lock()
	interval := d.session.interval
	d.session.mu.Unlock()
	ctx, cancel := context.WithDeadline(ctx, d.seen.Add(interval+claimTimeout))
	defer cancel()
	defer time.AfterFunc(time.Until(d.seen.Add(promptClaim)), d.settled).Stop()
	isClaimed := func() bool { return d.holds(func() bool { return d.step >= stepClaimed }) }
	return replaceTimeout(d.await(ctx, nil, isClaimed), movewire.ClientAbsent)
}

// takeBack has a released session stay, because no other comet has taken it. It returns when the move has ended.
func (m *mover) takeBack(mv *sessionMove) {
	mv.update(func() {
		if mv.step == stepReleased {
			mv.step = stepClaimed
			mv.partner = claimant{id: m.cluster.ID(), tag: string(m.srv.cfg.Tag)}
		}
	})
	<-mv.done
}

func (d *departure) isTakenBack() bool {
	return d.holds(func() bool { return d.partner.id == d.mover.cluster.ID() })
}

// answerClaim tells another comet what this one knows of a session. The first comet that claims a released session gets it.
func (m *mover) answerClaim(from string, claim *move.Message, session *session, departure *sessionMove) {
	answer := &move.Message{Kind: move.Absent, Session: claim.Session, Claim: claim.Claim}
	switch {
	case departure != nil:
		departure.update(func() {
			switch {
			case departure.failure != "" && departure.step < stepHanded:
				answer.Kind = move.End
				answer.Reason = departure.failure
			case departure.step > stepReleased:
				answer.Kind = move.Gone
				answer.Tag = departure.partner.tag
			case !claim.Takes:
				answer.Kind = move.Released
			default:
				departure.step = stepClaimed
				departure.partner = claimant{id: from, tag: claim.Tag, claim: claim.Claim}
				answer = nil // the offer follows
			}
		})
	case session != nil:
		answer.Kind = move.Here
		answer.Tag = string(m.srv.cfg.Tag)
	}
	if answer != nil {
		m.send(m.peers()[from], answer)
	}
}

// sendOffer describes the session to the new comet.
func (d *departure) sendOffer(ctx context.Context) (*move.Offer, movewire.Reason) {
	m := d.mover
	links, comets, why := m.awaitSteadyLinks(ctx, d.sessionMove)
	if why != "" {
		return nil, why
	}
	d.update(func() { d.links = links })
	offer, ok := d.session.describeForMove()
	if !ok {
		return nil, movewire.Login
	}
	offer.Comets = comets
	offer.User = m.cluster.UserOf(d.session.asPublic())
	return offer, m.sendWhole(ctx, d.sessionMove, d.partner, move.Offered, offer)
}

// cut waits until the new comet is ready, and has all comets divide their messages. It returns when this comet has queued
// all that comes before the marks.
//
// The other comets are asked from here, behind whatever the client has published here. So each has delivered that before the
// new comet, which awaits their marks, accepts the client's next message.
func (d *departure) cut(ctx context.Context, offer *move.Offer) movewire.Reason {
	m := d.mover
	if why := m.await(ctx, d.sessionMove, func() bool { return d.message(move.Ready) != nil }); why != "" {
		return why
	}
	d.update(func() { d.step = stepCutting })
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
	if why == "" && d.isTakenBack() {
		why = d.session.endMove()
	}
	if hasStayed := why == "" && d.isTakenBack(); !hasStayed {
		m.countDeparture(d.conclude(why))
	}
	m.pending.Add(-1)
	d.settled()
	close(d.done)
	time.AfterFunc(departureMemory, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.departures[mv.id] == mv {
			delete(m.departures, mv.id)
		}
	})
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
