package comet

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/halleycomet/halley/comet/internal/move"
	"github.com/halleycomet/halley/internal/web/movewire"
)

// An attempt lasts from a claim to the Cut. Until the Cut, the old comet queues all of the session's messages. So it can
// reopen the move for another claim, or take the session back, and nothing is lost.

const (
	// maxAttempts is how many attempts follow one release.
	maxAttempts = 5
	// attemptsTime is their time in all. After that, the old comet can still serve the request that waits for them.
	attemptsTime = 6 * time.Second
	// takeBackRest is how long a session that was taken back is served before its next release.
	takeBackRest = 3 * time.Second
	// maxTakeBacks is how often that may happen before the session counts as unable to move.
	maxTakeBacks = 5
	// takeBackMemory is how long that count is kept.
	takeBackMemory = 5 * time.Minute
)

// attempts is the part of a sessionMove that concerns them. It is guarded by the move's lock.
type attempts struct {
	abort       context.CancelFunc // interrupts the present attempt; nil before the first
	lastFailure movewire.Reason
	// awaitedUntil is how long a stopping comet waits for the first claim if nothing is queued.
	awaitedUntil time.Time
}

// answerClaim tells another comet what this one knows of a session. The first comet that claims a released session gets it.
func (m *mover) answerClaim(from string, claim *move.Message, session *session, departure *sessionMove) {
	answer := &move.Message{Kind: move.Absent, Session: claim.Session, Claim: claim.Claim}
	switch {
	case departure != nil:
		missesStore := claim.LacksStore && session != nil && slices.ContainsFunc(session.asPublic().Subscriptions(), m.srv.durable.matchesDurable)
		departure.update(func() {
			switch {
			case departure.failure != "" && departure.step < stepHanded:
				answer.Kind = move.End
				answer.Reason = departure.failure
			case departure.step > stepReleased:
				answer.Kind = move.Gone
				answer.Tag = departure.partner.tag
				answer.Later = !departure.hasEnded()
			case !claim.Takes || missesStore:
				answer.Kind = move.Released
				answer.Tag = string(m.srv.cfg.Tag)
			default:
				departure.step = stepClaimed
				departure.partner = claimant{id: from, tag: claim.Tag, claim: claim.Claim}
				answer = nil // the offer follows
			}
		})
	case session != nil:
		answer.Kind = move.Here
		answer.Tag = string(m.srv.cfg.Tag)
		if session.isMoving() { // It is arriving, but the old comet may have reopened the move.
			answer.Kind = move.Gone
			answer.Later = true
		}
	}
	if answer != nil {
		m.send(m.peers()[from], answer)
	}
}

func (d *departure) awaitClaim(ctx context.Context) movewire.Reason {
	return d.await(ctx, nil, func() bool { return d.holds(func() bool { return d.step == stepClaimed }) })
}

// makeAttempts returns the offer that a comet is ready for. It returns nil if the move has failed, or the session is taken back.
func (d *departure) makeAttempts(ctx context.Context) *move.Offer {
	d.seenLinks = map[string]uint64{}
	rounds := 1
	if d.sock != nil && d.sock.isOpaque {
		rounds = maxTakeBacks // No balancer can lead its client back here, so the session gets all of its attempts now.
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(rounds)*attemptsTime)
	defer cancel()
	for range rounds * maxAttempts {
		if d.awaitClaim(ctx) != "" || d.isTakenBack() {
			break
		}
		if !d.reserveMemory() {
			d.mover.takeBack(d.sessionMove, movewire.Overload)
			break
		}
		if d.turn == nil {
			d.turn = d.pace.Begin()
		}
		if offer := d.attempt(ctx); offer != nil {
			return offer
		}
		if d.failed() != "" {
			break
		}
		d.turn.Fail()
		d.turn = d.pace.Begin()
	}
	d.mover.takeBack(d.sessionMove, movewire.Timeout)
	return nil
}

func (d *departure) reserveMemory() bool { return d.memory.resize(d.session.memoryForMove()) }

// attempt returns the offer if the move has reached stepCutting. Otherwise it has been reopened, or has failed.
func (d *departure) attempt(ctx context.Context) *move.Offer {
	m := d.mover
	ctx, abort := context.WithCancel(ctx)
	defer abort()
	var to claimant
	d.update(func() {
		to = d.partner
		d.attempts.abort = abort
	})
	if isVoid := to.claim == 0; isVoid {
		return nil
	}
	var offer *move.Offer
	links, comets, why := m.awaitSteadyLinks(ctx, d.sessionMove)
	if d.noteLinks(links); why == "" {
		offer, why = d.sendOffer(ctx, to, comets)
	}
	if why == "" {
		why = d.awaitReady(ctx, links)
	}
	var isCutting, isReopened bool
	d.update(func() {
		switch {
		case d.partner != to || d.failure != "":
		case why == "":
			d.step = stepCutting
			d.links = links
			isCutting = true
		default:
			d.reopenLocked(why)
			isReopened = true
		}
	})
	if isReopened {
		m.sendReopen(d.id, to, why)
	}
	if !isCutting {
		return nil
	}
	return offer
}

// noteLinks makes the move fail if a link has broken and come back since an earlier attempt. It may have lost messages.
func (d *departure) noteLinks(links map[string]uint64) {
	for id, number := range links {
		if earlier, isKnown := d.seenLinks[id]; isKnown && earlier != number {
			d.fail(movewire.Link)
		}
		d.seenLinks[id] = number
	}
}

// sendOffer describes the session to the new comet.
func (d *departure) sendOffer(ctx context.Context, to claimant, comets []string) (*move.Offer, movewire.Reason) {
	m := d.mover
	offer, ok := d.session.describeForMove()
	if !ok {
		return nil, movewire.Login
	}
	offer.Comets = comets
	offer.User = m.cluster.UserOf(d.session.asPublic())
	offer.Position = m.srv.storeHead(offer)
	offer.Memory = d.memory.bytes
	return offer, m.sendWhole(ctx, d.sessionMove, to, move.Offered, offer)
}

// awaitReady waits until the new comet is ready. It also checks all that would end the session if it failed after the Cut.
func (d *departure) awaitReady(ctx context.Context, links map[string]uint64) movewire.Reason {
	m := d.mover
	var haveLinksChanged bool
	why := m.await(ctx, d.sessionMove, func() bool {
		ready := d.message(move.Ready) // This is read before the links, which answerLeaver relies on.
		now, steady := m.links()
		haveLinksChanged = !steady || !maps.Equal(now, links)
		return haveLinksChanged || (ready != nil && m.srv.hasDeliveredFromStore(ready.Position))
	})
	switch {
	case haveLinksChanged:
		return movewire.Link
	case why == "" && !d.reserveMemory():
		return movewire.Overload
	}
	return why
}

// reopenLocked ends the present attempt, so that the next claim begins another.
func (mv *sessionMove) reopenLocked(why movewire.Reason) {
	if mv.attempts.abort != nil {
		mv.attempts.abort()
	}
	mv.attempts.lastFailure = why
	mv.step = stepReleased
	mv.partner = claimant{}
	clear(mv.heard)
}

func (m *mover) sendReopen(id string, to claimant, why movewire.Reason) {
	m.send(m.peers()[to.id], &move.Message{Kind: move.Reopen, Session: id, Claim: to.claim, Reason: why})
}

// noteWithdrawal handles the news that another comet has given up its claim.
func (mv *sessionMove) noteWithdrawal(from string, m *move.Message) {
	mv.update(func() {
		switch {
		case from != mv.partner.id || m.Claim != mv.partner.claim:
		case mv.step == stepClaimed:
			mv.reopenLocked(m.Reason.OrEnded())
		default:
			mv.failLocked(m.Reason.OrEnded())
		}
	})
}

// takeBack has a released session stay, unless its Cut has been sent. The reason counts if no attempt has failed.
func (m *mover) takeBack(mv *sessionMove, why movewire.Reason) {
	var claimed claimant
	mv.update(func() {
		if mv.step > stepClaimed || mv.failure != "" {
			return
		}
		claimed = mv.partner
		mv.reopenLocked(cmp.Or(mv.attempts.lastFailure, why))
		mv.step = stepClaimed
		mv.partner = claimant{id: m.cluster.ID(), tag: string(m.srv.cfg.Tag)}
	})
	if claimed.claim != 0 {
		m.sendReopen(mv.id, claimed, why)
	}
}

func (d *departure) isTakenBack() bool {
	return d.holds(func() bool { return d.partner.id == d.mover.cluster.ID() })
}

// takeBacks is what a session remembers of moves that have come to nothing.
type takeBacks struct {
	count int
	last  time.Time
	why   movewire.Reason
}

// serveAgain ends the move of a session that is taken back, unless that move has failed meanwhile.
func (d *departure) serveAgain() movewire.Reason {
	s := d.session
	now := takeBacks{count: s.recentTakeBacks().count + 1, last: time.Now()}
	d.update(func() { now.why = d.attempts.lastFailure })
	x := s.ensureExtras()
	x.mu.Lock()
	x.takeBacks = now
	x.mu.Unlock()
	s.mu.Lock()
	s.arrivedInStep = s.arrivedInStep || d.isInStep
	s.mu.Unlock()
	return s.endMove()
}

func (s *session) recentTakeBacks() takeBacks {
	if x := s.extras.Load(); x != nil {
		x.mu.Lock()
		defer x.mu.Unlock()
		if time.Since(x.takeBacks.last) < takeBackMemory {
			return x.takeBacks
		}
	}
	return takeBacks{}
}

// obstacleAfterTakeBack is obstacleTo for what lies in earlier moves.
func (s *session) obstacleAfterTakeBack() (why movewire.Reason, mayPass bool) {
	t := s.recentTakeBacks()
	mayTryAgain := t.count < maxTakeBacks
	if mayTryAgain && time.Since(t.last) >= takeBackRest {
		return "", false
	}
	return t.why, mayTryAgain
}
