package move

import (
	"context"
	"maps"
	"time"

	"github.com/halleycomet/halley/internal/web/movewire"
)

// An attempt lasts from a claim to the cut. Until the cut, the old comet queues all of the session's messages. So it can
// reopen the move for another claim, or take the session back, and nothing is lost. All that can be checked is therefore
// checked before the cut.

const (
	// maxAttempts is how many attempts follow one release.
	maxAttempts = 5
	// attemptsTime is their time in all. After that, the old comet can still serve the request that waits for them.
	attemptsTime = 6 * time.Second
)

// attempts is the part of a Move that concerns them. It is guarded by the move's lock.
type attempts struct {
	abort       context.CancelFunc // interrupts the present attempt; nil before the first
	lastFailure movewire.Reason
	// awaitedUntil is how long a stopping comet waits for the first claim if nothing is queued.
	awaitedUntil time.Time
}

// answerClaim tells another comet what this one knows of a session. The first comet that claims a released session gets it.
func (m *Mover) answerClaim(from string, claim *message, session Session, departure *Move) {
	answer := &message{Kind: kindAbsent, Session: claim.Session, Claim: claim.Claim}
	switch {
	case departure != nil:
		missesStore := claim.LacksStore && session != nil && session.NeedsStore()
		departure.update(func() {
			switch {
			case departure.failure != "" && departure.step < stepHanded:
				answer.Kind = kindEnd
				answer.Reason = departure.failure
			case departure.step > stepReleased:
				answer.Kind = kindGone
				answer.Tag = departure.partner.tag
				answer.Later = !departure.HasEnded()
			case !claim.Takes || missesStore:
				answer.Kind = kindReleased
				answer.Tag = string(m.cfg.Tag)
			default:
				departure.step = stepClaimed
				departure.partner = claimant{id: from, tag: claim.Tag, claim: claim.Claim}
				answer = nil // the offer follows
			}
		})
	case session != nil:
		answer.Kind = kindHere
		answer.Tag = string(m.cfg.Tag)
		if session.Move() != nil { // It is arriving, but the old comet may have reopened the move.
			answer.Kind = kindGone
			answer.Later = true
		}
	}
	if answer != nil {
		m.send(m.owner.Peers()[from], answer)
	}
}

func (d *departure) awaitClaim(ctx context.Context) movewire.Reason {
	return d.Await(ctx, func() bool { return d.holds(func() bool { return d.step == stepClaimed }) })
}

// makeAttempts returns the offer that a comet is ready for. It returns nil if the move has failed, or the session is taken back.
func (d *departure) makeAttempts(ctx context.Context) *Offer {
	d.seenLinks = map[string]uint64{}
	rounds := 1
	if d.client.IsOpaque {
		rounds = maxTakeBacks // No balancer can lead its client back here, so the session gets all of its attempts now.
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(rounds)*attemptsTime)
	defer cancel()
	for range rounds * maxAttempts {
		if d.awaitClaim(ctx) != "" || d.isTakenBack() {
			break
		}
		if !d.reserveMemory() {
			d.mover.TakeBack(d.Move, movewire.Overload)
			break
		}
		if d.place == nil {
			d.place = d.pace.begin()
		}
		if offer := d.attempt(ctx); offer != nil {
			return offer
		}
		if d.Failed() != "" {
			break
		}
		d.place.fail()
		d.place = d.pace.begin()
	}
	d.mover.TakeBack(d.Move, movewire.Timeout)
	return nil
}

func (d *departure) reserveMemory() bool { return d.memory.resize(d.session.Memory()) }

// attempt returns the offer if the move has reached stepCutting. Otherwise it has been reopened, or has failed.
func (d *departure) attempt(ctx context.Context) *Offer {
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
	var offer *Offer
	links, comets, why := m.awaitSteadyLinks(ctx, d.Move)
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
			d.Fail(movewire.Link)
		}
		d.seenLinks[id] = number
	}
}

// sendOffer describes the session to the new comet.
func (d *departure) sendOffer(ctx context.Context, to claimant, comets []string) (*Offer, movewire.Reason) {
	m := d.mover
	offer, why := d.session.Describe()
	if why != "" {
		return nil, why
	}
	offer.Comets = comets
	offer.Position = m.storeHead(offer)
	offer.Memory = d.memory.bytes
	return offer, m.sendWhole(ctx, d.Move, to, kindOffer, offer)
}

// awaitReady waits until the new comet is ready. It also checks all that would end the session if it failed after the cut.
func (d *departure) awaitReady(ctx context.Context, links map[string]uint64) movewire.Reason {
	m := d.mover
	var haveLinksChanged bool
	why := m.awaitLinked(ctx, d.Move, func() bool {
		ready := d.heardOf(kindReady) // This is read before the links, which awaitCutMoves relies on.
		now, steady := m.links()
		haveLinksChanged = !steady || !maps.Equal(now, links)
		return haveLinksChanged || (ready != nil && m.hasDeliveredFromStore(ready.Position))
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
func (mv *Move) reopenLocked(why movewire.Reason) {
	if mv.attempts.abort != nil {
		mv.attempts.abort()
	}
	mv.attempts.lastFailure = why
	mv.step = stepReleased
	mv.partner = claimant{}
	clear(mv.heard)
}

func (m *Mover) sendReopen(id string, to claimant, why movewire.Reason) {
	m.send(m.owner.Peers()[to.id], &message{Kind: kindReopen, Session: id, Claim: to.claim, Reason: why})
}

// noteWithdrawal handles the news that another comet has given up its claim.
func (mv *Move) noteWithdrawal(from string, m *message) {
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
