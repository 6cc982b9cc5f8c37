package comet

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/halleycomet/halley/comet/internal/move"
	"github.com/halleycomet/halley/internal/sleep"
	"github.com/halleycomet/halley/internal/web/movewire"
)

// How moves depend on the links. A change of the links before the Cut costs an attempt, and a link that breaks after it
// costs the session. So a comet that stops first lets the moves end that are past their Cut.

// await is [sessionMove.await] for the steps that take milliseconds. The move fails as soon as one of its links breaks.
func (m *mover) await(ctx context.Context, mv *sessionMove, isOver func() bool) movewire.Reason {
	tick := time.NewTicker(moveTick)
	defer tick.Stop()
	return mv.await(ctx, tick.C, func() bool {
		over := isOver()
		now, _ := m.cluster.Links()
		mv.mu.Lock()
		defer mv.mu.Unlock()
		for id, number := range mv.links {
			// Once it has handed the state over, the old comet needs only the new one.
			isNeeded := mv.step < stepHanded || id == mv.partner.id
			if isNeeded && now[id] != number {
				mv.failLocked(movewire.Link)
			}
		}
		return over
	})
}

// awaitSteadyLinks waits until no link is in doubt and all forward the channels. It returns the links, and the sorted IDs
// of their comets and this one.
func (m *mover) awaitSteadyLinks(ctx context.Context, mv *sessionMove, channels ...string) (map[string]uint64, []string, movewire.Reason) {
	var links map[string]uint64
	why := m.await(ctx, mv, func() (steady bool) {
		links, steady = m.links(channels...)
		return steady
	})
	if why == movewire.Timeout {
		why = movewire.Link
	}
	comets := slices.AppendSeq([]string{m.cluster.ID()}, maps.Keys(links))
	slices.Sort(comets)
	return links, comets, why
}

// links is [move.Cluster.Links]. They are not steady either while one is about to close.
func (m *mover) links(channels ...string) (links map[string]uint64, steady bool) {
	links, steady = m.cluster.Links(channels...)
	m.mu.Lock()
	defer m.mu.Unlock()
	for id := range m.leavers {
		if _, isLinked := links[id]; isLinked {
			steady = false
		} else {
			delete(m.leavers, id)
		}
	}
	return links, steady
}

// Leave implements [move.Comet]. Its question has the form of a claim, which comets of 0.6 answer at once.
func (m *mover) Leave(ctx context.Context) {
	a, _ := m.joinArrival("")
	defer a.close()
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	a.askAll(ctx, m.peers(), &move.Message{Kind: move.Claim, Claim: a.claim, Leaves: true})
}

// answerLeaver lets another comet go as soon as no move from here needs its links. No further Cut is sent until it has gone.
func (m *mover) answerLeaver(from string, claim *move.Message) {
	m.links() // This forgets the earlier leavers.
	m.mu.Lock()
	m.leavers[from] = true
	departures := slices.Collect(maps.Values(m.departures))
	m.mu.Unlock()
	m.srv.callbacks.Go(func() {
		for _, mv := range departures {
			for !mv.hasEnded() && mv.message(move.Ready) != nil && sleep.For(m.srv.life, moveTick) {
			}
		}
		m.send(m.peers()[from], &move.Message{Kind: move.Absent, Claim: claim.Claim})
	})
}
