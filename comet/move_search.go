package comet

import (
	"cmp"
	"context"
	"maps"
	"time"

	"github.com/halleycomet/halley/comet/internal/move"
	"github.com/halleycomet/halley/internal/sleep"
	"github.com/halleycomet/halley/internal/web/movewire"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// The new comet's part in a move begins as a search, because only the answers show whether the session waits for a
// new comet, is served by another one, or is gone.

const (
	// searchRate is how many claims a second a comet sends for sessions of which nothing is known, counting one for each
	// receiver. Anybody can invent a clientId.
	searchRate = 20_000
	// searchTimeout is how long such a search waits for answers. After a crash, its client should be told at once.
	searchTimeout = time.Second
	// maxSearchDelay is how long such a search may wait for its turn.
	maxSearchDelay = 2 * time.Second
	// findTimeout is how long find waits for a result. The work goes on, and the next call waits for it again. A balancer of
	// 0.6 calls three times for one request.
	findTimeout = 2500 * time.Millisecond
)

// arrival is one search, and the move that may follow it. Requests for its session share it.
type arrival struct {
	*sessionMove
	mover  *mover
	claim  uint64
	result movewire.Result // set before done is closed

	asked   map[string]*session      // the comets that were sent the claim
	linked  map[string]uint64        // the links at that time; an answer over a later one may have been dropped
	answers map[string]*move.Message // by comet; guarded by mu
}

// find says where a session is, and takes it over if it is released. isExpected says that a balancer has seen the release.
func (m *mover) find(id string, isExpected bool) movewire.Result {
	a, isNew := m.joinArrival(id)
	run := func() {
		defer a.close()
		a.result = a.run(isExpected)
	}
	if isNew && !m.srv.callbacks.Go(run) {
		a.close() // The comet has stopped, and declines.
	}
	select {
	case <-a.done:
		return a.result
	case <-time.After(findTimeout):
		return movewire.Result{Later: true, Comet: m.srv.cfg.Tag}
	}
}

// joinArrival returns the arrival of a session. If it is new, the caller has to close it.
func (m *mover) joinArrival(id string) (a *arrival, isNew bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if running := m.arrivals[id]; running != nil {
		return running, false
	}
	a = &arrival{sessionMove: newSessionMove(id, true), mover: m, claim: m.lastClaim.Add(1), answers: map[string]*move.Message{}}
	m.arrivals[id] = a
	return a, true
}

func (a *arrival) close() {
	m := a.mover
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.arrivals, a.id)
	close(a.done)
}

func (a *arrival) run(isExpected bool) movewire.Result {
	m, s := a.mover, a.mover.srv
	if s.isStarting() {
		return movewire.Result{} // It has no session and takes none, so the balancer asks another comet.
	}
	_, departure, _ := m.lookUp(a.id)
	if isExpected && departure != nil && departure.holds(func() bool { return departure.step == stepReleased }) {
		m.takeBack(departure, movewire.NoComet) // The balancer has found no other comet.
		<-departure.done
	}
	if result, isKnown := m.findHere(a.id); isKnown {
		return result
	}
	if s.leaving.Load() {
		return movewire.Result{} // its links are closing
	}
	peers := m.peers()
	timeout := attemptsTime
	if !isExpected {
		if !m.awaitTurnToSearch(len(peers)) {
			return movewire.Result{Later: true, Failed: movewire.Overload}
		}
		timeout = searchTimeout
	}
	ctx, cancel := context.WithTimeout(s.life, timeout)
	defer cancel()
	claim := &move.Message{
		Kind: move.Claim, Session: a.id, Claim: a.claim, Tag: string(s.cfg.Tag),
		Takes: s.canAdopt(), LacksStore: s.durable != nil && s.durable.journal.Head() == 0,
	}
	a.askAll(ctx, peers, claim)
	var old string
	var failure movewire.Reason
	a.update(func() {
		old = a.partner.id
		failure = a.failure
		if old == "" {
			a.failLocked(movewire.Timeout) // An offer that comes from now on is refused.
		}
	})
	switch {
	case old != "":
		return a.takeOver(peers[old])
	case failure != "":
		return movewire.Result{Failed: failure}
	}
	return a.resultOfSearch()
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
		return movewire.Result{Released: true, ReleasedBy: m.srv.cfg.Tag}, true
	}
	return movewire.Result{Later: true, Comet: sticky.Tag(departure.partner.tag)}, true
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

// askAll sends a claim, and waits until the comet that has the session has answered, or else all that can.
func (a *arrival) askAll(ctx context.Context, peers map[string]*session, claim *move.Message) {
	a.asked = peers
	a.linked, _ = a.mover.cluster.Links()
	for _, peer := range peers {
		a.mover.send(peer, claim)
	}
	a.mover.await(ctx, a.sessionMove, func() bool { return a.holds(a.hasHolderAnsweredLocked) || a.haveAllLinkedAnswered() })
}

// recordAnswer keeps a message that belongs to the claim, and reports whether it does.
func (a *arrival) recordAnswer(from string, m *move.Message) (isAwaited bool) {
	a.update(func() {
		isAwaited = m.Claim == a.claim && a.failure == ""
		if !isAwaited {
			return
		}
		switch m.Kind {
		case move.Absent, move.Here, move.Gone, move.Released:
			a.answers[from] = m
		case move.Offered, move.Reopen:
			a.answers[from] = m
			a.partner = cmp.Or(a.partner, claimant{id: from, claim: a.claim})
		default:
		}
		if m.Kind == move.Reopen {
			a.heard[m.Kind] = m
			a.failLocked(m.Reason.OrEnded())
		}
	})
	a.record(from, m)
	return isAwaited
}

func (a *arrival) hasHolderAnsweredLocked() bool {
	for _, answer := range a.answers {
		if answer.Kind != move.Absent && answer.Kind != move.Gone {
			return true
		}
	}
	return false
}

func (a *arrival) haveAllLinkedAnswered() bool {
	links, _ := a.mover.cluster.Links()
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(links, func(id string, number uint64) bool {
		earlier, wasLinked := a.linked[id]
		canAnswer := a.asked[id] != nil && wasLinked && earlier == number
		return !canAnswer || a.answers[id] != nil
	})
	return len(links) == 0
}

// resultOfSearch says what the comets know of a session that none has offered. No further answer is recorded by then.
func (a *arrival) resultOfSearch() movewire.Result {
	if result := a.bestAnswer(); result.Comet != "" || result.Released {
		return result
	}
	if a.mover.srv.leaving.Load() {
		return movewire.Result{} // Its links have closed during the search, so another comet has to be asked.
	}
	result := movewire.Result{Failed: movewire.Link}
	links, steady := a.mover.cluster.Links()
	if steady && len(a.answers) == len(a.asked) {
		result.Failed = movewire.Ended
	}
	for tag, id := range a.mover.cluster.Others() {
		if a.answers[id] == nil {
			_, isLinked := links[id]
			mayBePaused := isLinked && a.asked[id] != nil
			hasHungUp := a.asked[id] != nil && !a.asked[id].hasSocket()
			isLinkPending := !hasHungUp && time.Since(a.mover.started) < moveTimeout
			result.Later = result.Later || mayBePaused || isLinkPending // Only a balancer can find out about the others.
			result.Silent = append(result.Silent, tag)
		}
	}
	return result
}

// bestAnswer prefers the word of the comet that has the session to that of one that had it.
func (a *arrival) bestAnswer() (result movewire.Result) {
	for _, answer := range a.answers {
		tag := sticky.Tag(answer.Tag)
		switch {
		case answer.Kind == move.Here:
			return movewire.Result{Comet: tag}
		case answer.Kind == move.Released:
			return movewire.Result{Released: true, ReleasedBy: tag}
		case answer.Kind != move.Gone || result.Later:
		case answer.Later || tag != a.mover.srv.cfg.Tag:
			result = movewire.Result{Later: answer.Later, Comet: tag}
		}
	}
	return result
}

// hasSocket reports whether a WebSocket carries the session, or has made it and has not sent a connect yet.
func (s *session) hasSocket() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sock != nil || s.handshakeSocket != nil
}
