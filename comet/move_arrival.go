package comet

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet/internal/move"
	"github.com/halleycomet/halley/comet/internal/turn"
	"github.com/halleycomet/halley/internal/web/movewire"
)

// The new comet's part in a move, from the offer on.

// canAdopt reports whether the comet would accept a handshake now, and can tell a session by its clientId alone.
func (s *Server) canAdopt() bool {
	isInService := !s.draining.Load() && s.steppedBack.Load() == nil
	hasRoom := (s.cfg.MaxSessions <= 0 || s.sessions.numClients() < s.cfg.MaxSessions) && s.findFileForSession()
	return isInService && hasRoom && s.cfg.TrustClientSession && !s.cfg.RequireHandshakePerConnection
}

// takeOver makes one attempt to take the session, and tells the old comet how that has ended.
func (a *arrival) takeOver(old *session) movewire.Result {
	m, s := a.mover, a.mover.srv
	why := a.adopt(old)
	switch {
	case why == "":
		m.send(old, &move.Message{Kind: move.Done, Session: a.id, Claim: a.claim})
		m.results.WithLabelValues(directionIn, string(movewire.Continued)).Inc()
		return movewire.Result{Comet: s.cfg.Tag}
	case a.mayBeRepeated(why):
		m.send(old, &move.Message{Kind: move.Withdraw, Session: a.id, Claim: a.claim, Reason: why})
		s.log.Debug("an attempt to take a session has failed", zap.String("session", shortID(a.id)), zap.String("reason", string(why)))
		return movewire.Result{Later: true, Released: true, Comet: s.cfg.Tag}
	}
	m.send(old, &move.Message{Kind: move.End, Session: a.id, Reason: why})
	m.results.WithLabelValues(directionIn, string(why)).Inc()
	s.log.Debug("a session has not arrived", zap.String("session", shortID(a.id)), zap.String("reason", string(why)))
	return movewire.Result{Failed: why}
}

// mayBeRepeated reports whether the old comet may still have the whole session after a failure.
func (a *arrival) mayBeRepeated(why movewire.Reason) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	isReopened := a.heard[move.Reopen] != nil
	isBeforeMarks := len(a.marked) == 0
	return isReopened || (why.MayPass() && isBeforeMarks && !a.isFinal)
}

// adopt makes a session of the offer, and completes it with the state. It returns why that has failed, or nothing.
func (a *arrival) adopt(old *session) movewire.Reason {
	s := a.mover.srv
	ctx, cancel := context.WithTimeout(s.life, attemptsTime)
	defer cancel()
	if why := a.await(ctx, nil, func() bool { return a.whole(move.Offered) != nil }); why != "" {
		return why
	}
	offer := new(move.Offer)
	if json.Unmarshal(a.whole(move.Offered), offer) != nil {
		return movewire.Unsupported
	}
	memory := moveReservation{backlog: &s.backlog}
	defer memory.resize(0)
	if !memory.resize(max(offer.Memory, 0)) {
		return movewire.Overload
	}
	x, why := s.beginMovedSession(a.sessionMove, offer)
	if why != "" {
		return why
	}
	why = a.prepare(ctx, x, offer)
	if why == "" {
		why = a.receiveState(x.session, old, offer)
	}
	if why != "" {
		a.fail(why)
		if a.mayBeRepeated(why) {
			s.removeSession(x.session, eventExpire, true, nil, CauseMoved)
		} else {
			s.endUnmovedSession(x.session)
		}
		return why
	}
	for _, name := range s.channels.subscriptionsOf(x.session) {
		if s.hasSubscriptionListeners(name) {
			s.notifySubscribed(x.session, name, x.messageFor(subscribeOfMove(a.id, name)))
		}
	}
	return ""
}

// prepare returns when all comets send this one the session's messages.
func (a *arrival) prepare(ctx context.Context, x *exchange, offer *move.Offer) movewire.Reason {
	m, s := a.mover, a.mover.srv
	linksBefore, comets, why := m.awaitSteadyLinks(ctx, a.sessionMove)
	if why != "" || !slices.Equal(comets, offer.Comets) {
		return cmp.Or(why, movewire.Link)
	}
	forwarded, why := a.awaitSubscriptions(ctx, x, offer)
	if why != "" {
		return why
	}
	if why := m.cluster.AdoptUser(ctx, x.session.asPublic(), offer.User); why != "" {
		return why
	}
	for _, name := range forwarded {
		s.cloud.Confirmed(ctx, name)
	}
	// A comet that has not answered the claim would send no mark either.
	canCut := func() bool { return a.haveAllLinkedAnswered() && s.hasDeliveredFromStore(offer.Position) }
	if why := m.await(ctx, a.sessionMove, canCut); why != "" {
		return why
	}
	links, _, why := m.awaitSteadyLinks(ctx, a.sessionMove, forwarded...)
	switch {
	case why != "":
		return why
	case !maps.Equal(links, linksBefore):
		return movewire.Link
	case x.session.hasOutgoingExtension():
		return movewire.Unsupported
	}
	a.update(func() {
		a.links = links
		a.step = stepCutting
	})
	return ""
}

// awaitSubscriptions runs subscribeAgain in a goroutine, because the policy may outlast the attempt.
func (a *arrival) awaitSubscriptions(ctx context.Context, x *exchange, offer *move.Offer) ([]string, movewire.Reason) {
	result := make(chan []string, 1)
	x.srv.callbacks.Go(func() {
		forwarded, why := x.subscribeAgain(offer.Subscriptions)
		if why != "" {
			a.fail(why)
		}
		result <- forwarded
		a.wake()
	})
	if why := a.await(ctx, nil, func() bool { return len(result) > 0 }); why != "" {
		return nil, why
	}
	return <-result, ""
}

// subscribeAgain checks each subscription by this comet's rules, and makes it. It returns the channels that other comets forward.
func (x *exchange) subscribeAgain(sources map[string]string) (forwarded []string, why movewire.Reason) {
	s := x.srv
	defer s.channels.announceInterest(s.cloud)
	names := slices.Sorted(maps.Keys(sources))
	var prepared any
	for i, name := range names {
		if !bayeux.ValidChannel(name) || isCloudChannel(name) || s.channels.sourceChannelOf(name) != sources[name] {
			return nil, movewire.Subscription
		}
		in := subscribeOfMove(x.session.id, name)
		if policy, ok := s.policy.(BatchPolicy); ok && i%maxPrepared == 0 {
			prepared = s.prepareChannels(policy, names[i:], x.messageFor(in))
		}
		x.messageFor(in).prepared = prepared
		asked := operation{OperationSubscribe, s.channels.judgedChannelOf(name), bayeux.OperationSubscribe}
		switch x.authorize(in, asked, bayeux.OperationCreate) {
		case "":
		case turn.ErrMissed, bayeux.Denied(bayeux.OperationSubscribe, turn.Unavailable):
			return nil, movewire.Timeout
		default:
			return nil, movewire.Subscription
		}
		if _, bad := s.channels.subscribe(x.session, false, name); bad != "" {
			return nil, movewire.Subscription
		}
		if sources[name] == "" {
			forwarded = append(forwarded, name)
		}
	}
	return forwarded, ""
}

// receiveState tells the old comet to cut, and waits for the marks and the state.
func (a *arrival) receiveState(session, old *session, offer *move.Offer) movewire.Reason {
	m, s := a.mover, a.mover.srv
	ctx, cancel := context.WithTimeout(s.life, moveTimeout)
	defer cancel()
	m.send(old, &move.Message{Kind: move.Ready, Session: a.id, Claim: a.claim, Position: s.storeHead(offer)})
	if why := m.await(ctx, a.sessionMove, func() bool { return a.hasAllMarks() && a.whole(move.Handed) != nil }); why != "" {
		return why
	}
	state := new(move.State)
	if json.Unmarshal(a.whole(move.Handed), state) != nil {
		return movewire.Unsupported
	}
	if why := m.await(ctx, a.sessionMove, func() bool { return s.hasDeliveredFromStore(state.Position) }); why != "" {
		return why
	}
	return session.continueFrom(state)
}
