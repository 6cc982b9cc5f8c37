package comet

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet/internal/move"
	"github.com/halleycomet/halley/internal/sleep"
	"github.com/halleycomet/halley/internal/web/movewire"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// The new comet's part in a move. It begins as a search, because only the answers show whether the session waits for a
// new comet, is served by another one, or is gone.

const (
	// searchRate is how many claims a second a comet sends for sessions of which nothing is known, counting one for each
	// receiver. Anybody can invent a clientId.
	searchRate = 20_000
	// searchTimeout is how long such a search waits for answers. After a crash, its client should be told at once.
	searchTimeout = time.Second
	// maxSearchDelay is how long such a search may wait for its turn.
	maxSearchDelay = 2 * time.Second
)

// arrival is one search, and the move that may follow it. Requests for its session share it.
type arrival struct {
	*sessionMove
	mover  *mover
	claim  uint64
	result movewire.Result // set before done is closed

	answers map[string]*move.Message // by comet; guarded by mu
}

// find says where a session is, and takes it over if it is released. isExpected says that a balancer has seen the release.
func (m *mover) find(id string, isExpected bool) movewire.Result {
	m.srv.WaitReady()
	a := &arrival{sessionMove: newSessionMove(id, true), mover: m, claim: m.lastClaim.Add(1), answers: map[string]*move.Message{}}
	m.mu.Lock()
	if running := m.arrivals[id]; running != nil {
		m.mu.Unlock()
		<-running.done
		return running.result
	}
	m.arrivals[id] = a
	m.mu.Unlock()
	defer func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.arrivals, id)
		close(a.done)
	}()
	a.result = a.run(isExpected)
	return a.result
}

func (a *arrival) run(isExpected bool) movewire.Result {
	m, s := a.mover, a.mover.srv
	if _, departure, _ := m.lookUp(a.id); departure != nil && isExpected && !s.draining.Load() {
		m.takeBack(departure)
	}
	if result, isKnown := m.findHere(a.id); isKnown {
		return result
	}
	if s.leaving.Load() {
		return movewire.Result{} // its links are closing
	}
	peers := m.peers()
	timeout := moveTimeout
	if !isExpected {
		if !m.awaitTurnToSearch(len(peers)) {
			return movewire.Result{Failed: movewire.Overload}
		}
		timeout = searchTimeout
	}
	if result, isOffered := a.search(peers, timeout); !isOffered {
		return result
	}
	ctx, cancel := context.WithTimeout(s.life, moveTimeout)
	defer cancel()
	old := peers[a.partner.id]
	if why := a.adopt(ctx, old); why != "" {
		m.send(old, &move.Message{Kind: move.End, Session: a.id, Reason: why})
		m.results.WithLabelValues(directionIn, string(why)).Inc()
		s.log.Debug("a session has not arrived", zap.String("session", shortID(a.id)), zap.String("reason", string(why)))
		return movewire.Result{Failed: why}
	}
	m.send(old, &move.Message{Kind: move.Done, Session: a.id})
	m.results.WithLabelValues(directionIn, string(movewire.Continued)).Inc()
	return movewire.Result{Comet: s.cfg.Tag}
}

// findHere answers without the other comets, if this one has the session or has seen it end.
func (m *mover) findHere(id string) (result movewire.Result, isKnown bool) {
	session, departure, _ := m.lookUp(id)
	if departure == nil {
		return movewire.Result{Comet: m.srv.cfg.Tag}, session != nil
	}
	departure.mu.Lock()
	defer departure.mu.Unlock()
	switch {
	case departure.step == stepHanded:
		return movewire.Result{}, false // it may have moved again since
	case departure.failure != "":
		return movewire.Result{Failed: departure.failure}, true
	case departure.step == stepReleased:
		return movewire.Result{Released: true}, true
	}
	return movewire.Result{Comet: sticky.Tag(departure.partner.tag)}, true
}

func (m *mover) awaitTurnToSearch(comets int) bool {
	now := time.Now()
	turn := m.searches.ReserveN(now, max(comets, 1))
	if turn.DelayFrom(now) > maxSearchDelay {
		turn.CancelAt(now)
		return false
	}
	return sleep.For(m.srv.life, turn.DelayFrom(now))
}

// search claims the session from all comets. Unless one offers it, the result says what they know.
func (a *arrival) search(peers map[string]*session, timeout time.Duration) (result movewire.Result, isOffered bool) {
	m := a.mover
	claim := &move.Message{Kind: move.Claim, Session: a.id, Claim: a.claim, Tag: string(m.srv.cfg.Tag), Takes: m.srv.canAdopt()}
	for _, peer := range peers {
		m.send(peer, claim)
	}
	ctx, cancel := context.WithTimeout(m.srv.life, timeout)
	defer cancel()
	why := m.await(ctx, a.sessionMove, func() bool {
		links, _ := m.cluster.Links()
		maps.DeleteFunc(links, func(id string, _ uint64) bool { return peers[id] == nil })
		return a.hasAnswers(links)
	})
	if a.whole(move.Offered) != nil && why == "" {
		return movewire.Result{}, true
	}
	result, answered := a.bestAnswer()
	_, areLinksSteady := m.cluster.Links()
	switch {
	case why != "" && why != movewire.Timeout:
		return movewire.Result{Failed: why}, false
	case result.Comet != "" || result.Released:
		return result, false
	case answered < len(peers):
		m.endEverywhere(a.id, movewire.Link) // the comet that is silent may have it
		return movewire.Result{Failed: movewire.Link}, false
	case !areLinksSteady:
		return movewire.Result{Failed: movewire.Link}, false
	}
	return movewire.Result{Failed: movewire.Ended}, false
}

// recordAnswer keeps an answer to the claim, or a part of the state.
func (a *arrival) recordAnswer(from string, m *move.Message) {
	if m.Claim != a.claim {
		return
	}
	a.update(func() {
		switch m.Kind {
		case move.Absent, move.Here, move.Gone, move.Released:
			a.answers[from] = m
		case move.Offered:
			if a.partner.id == "" {
				a.partner.id = from
			}
		default:
		}
	})
	a.record(from, m)
}

// hasAnswers reports whether the comet that has the session has answered, or else all that can.
func (a *arrival) hasAnswers(links map[string]uint64) bool {
	if a.whole(move.Offered) != nil {
		return true
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for id, answer := range a.answers {
		if answer.Kind == move.Here || answer.Kind == move.Released {
			return true
		}
		delete(links, id)
	}
	return len(links) == 0
}

// bestAnswer prefers the word of the comet that has the session to that of one that had it.
func (a *arrival) bestAnswer() (result movewire.Result, answered int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, answer := range a.answers {
		tag := sticky.Tag(answer.Tag)
		switch {
		case answer.Kind == move.Here:
			return movewire.Result{Comet: tag}, len(a.answers)
		case answer.Kind == move.Released:
			return movewire.Result{Released: true}, len(a.answers)
		case answer.Kind == move.Gone && tag != a.mover.srv.cfg.Tag:
			result.Comet = tag
		}
	}
	return result, len(a.answers)
}

// canAdopt reports whether the comet would accept a handshake now, and can tell a session by its clientId alone.
func (s *Server) canAdopt() bool {
	isInService := !s.draining.Load() && s.steppedBack.Load() == nil
	hasRoom := (s.cfg.MaxSessions <= 0 || s.sessions.numClients() < s.cfg.MaxSessions) && s.findFileForSession()
	return isInService && hasRoom && s.cfg.TrustClientSession && !s.cfg.RequireHandshakePerConnection
}

// adopt makes a session of the offer, and completes it with the state. It returns why that has failed, or nothing.
func (a *arrival) adopt(ctx context.Context, old *session) movewire.Reason {
	s := a.mover.srv
	offer := new(move.Offer)
	if json.Unmarshal(a.whole(move.Offered), offer) != nil {
		return movewire.Unsupported
	}
	x, why := s.beginMovedSession(a.sessionMove, offer)
	if why != "" {
		return why
	}
	why = a.prepare(ctx, x, offer)
	if why == "" {
		why = a.receiveState(ctx, x.session, old, offer)
	}
	if why != "" {
		a.fail(why)
		s.endUnmovedSession(x.session)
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
	forwarded, ok := x.subscribeAgain(offer.Subscriptions)
	if !ok {
		return movewire.Subscription
	}
	if why := m.cluster.AdoptUser(ctx, x.session.asPublic(), offer.User); why != "" {
		return why
	}
	for _, name := range forwarded {
		s.cloud.Confirmed(ctx, name)
	}
	links, comets, why := m.awaitSteadyLinks(ctx, a.sessionMove, forwarded...)
	switch {
	case why != "":
		return why
	case !slices.Equal(comets, offer.Comets):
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

// subscribeAgain checks each subscription by this comet's rules, and makes it. It returns the channels that other comets forward.
func (x *exchange) subscribeAgain(sources map[string]string) (forwarded []string, ok bool) {
	s := x.srv
	defer s.channels.announceInterest(s.cloud)
	names := slices.Sorted(maps.Keys(sources))
	var prepared any
	for i, name := range names {
		if !bayeux.ValidChannel(name) || isCloudChannel(name) || s.channels.sourceChannelOf(name) != sources[name] {
			return nil, false
		}
		in := subscribeOfMove(x.session.id, name)
		if policy, ok := s.policy.(BatchPolicy); ok && i%maxPrepared == 0 {
			prepared = s.prepareChannels(policy, names[i:], x.messageFor(in))
		}
		x.messageFor(in).prepared = prepared
		asked := operation{OperationSubscribe, s.channels.judgedChannelOf(name), bayeux.OperationSubscribe}
		if x.authorize(in, asked, bayeux.OperationCreate) != "" {
			return nil, false
		}
		if _, bad := s.channels.subscribe(x.session, false, name); bad != "" {
			return nil, false
		}
		if sources[name] == "" {
			forwarded = append(forwarded, name)
		}
	}
	return forwarded, true
}

// receiveState tells the old comet to cut, and waits for the marks and the state.
func (a *arrival) receiveState(ctx context.Context, session, old *session, offer *move.Offer) movewire.Reason {
	m, s := a.mover, a.mover.srv
	m.send(old, &move.Message{Kind: move.Ready, Session: a.id, Position: s.storeHead(offer)})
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
