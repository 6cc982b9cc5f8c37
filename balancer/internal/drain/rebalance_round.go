package drain

import (
	"slices"
	"sync"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/balancer/internal/tunnel"
)

// round carries out one plan. Clients leave their comets as in a drain. But those comets go on taking new
// sessions, so each client gets a ticket that names its next comet, whatever its cookie says.
type round struct {
	// Fixed after construction.
	fleet   *fleet.Fleet
	sources []*source

	mu sync.Mutex
	// Guarded by mu.
	targets []*target
	tickets []ticket // oldest first
	issued  int      // tickets, except those that were returned
	budget  int      // moves left
}

// source is a comet that gives clients away.
type source struct {
	drain    *drain          // paces the moves and ends the old sessions; it is not among Manager.drains
	tunnels  []tunnel.Closer // those yet to be considered; owned by the rebalancer's goroutine
	requests releaseRequests // owned by the same goroutine
	left     int             // guarded by round.mu
}

// target is a comet that takes clients.
type target struct {
	comet       *fleet.Comet
	load        cometLoad // before the round
	quota, took int
}

func (m *Manager) newRound(comets []*fleet.Comet, loads []cometLoad, plan rebalancePlan, budget int, arrivals *moveArrivals) *round {
	ro := &round{fleet: m.fleet, budget: budget}
	for i, c := range comets {
		switch n := plan[i]; {
		case n < 0:
			dr := newDrain(m.owner, c, int64(-n), arrivals)
			dr.forRebalance = true
			ro.sources = append(ro.sources, &source{drain: dr, tunnels: dr.tunnels.All(), requests: releaseRequests{}, left: -n})
		case n > 0:
			ro.targets = append(ro.targets, &target{comet: c, load: loads[i], quota: n})
		}
	}
	return ro
}

// sourceOf returns nil unless c has clients left to give away.
func (ro *round) sourceOf(c *fleet.Comet) *source {
	ro.mu.Lock()
	defer ro.mu.Unlock()
	for _, s := range ro.sources {
		if s.drain.comet == c.Current() && s.left > 0 && ro.budget > 0 {
			return s
		}
	}
	return nil
}

// emptiestTarget returns the emptiest comet that can take a client now, or nil. The caller holds mu.
func (ro *round) emptiestTarget() (best *target) {
	if ro.budget == 0 || len(ro.tickets) == maxTickets {
		return nil
	}
	for _, to := range ro.targets {
		if to.comet.Is(lifecycle.Healthy) && to.took < ro.fleet.SlowStartQuota(to.comet, to.quota) &&
			(best == nil || (to.load.clients+to.took)*best.load.weight < (best.load.clients+best.took)*to.load.weight) {
			best = to
		}
	}
	return best
}

// isBlocked reports whether no comet can take a client now, as during a slow start. A nil round is never blocked.
func (ro *round) isBlocked() bool {
	if ro == nil {
		return false
	}
	ro.mu.Lock()
	defer ro.mu.Unlock()
	return ro.emptiestTarget() == nil
}

// stop ends the moves. The tickets stay valid.
func (ro *round) stop() {
	ro.mu.Lock()
	defer ro.mu.Unlock()
	ro.budget = 0
}

// spentBudget includes the moves that have come to nothing, so that a rebalancing does not keep repeating them.
func (ro *round) spentBudget() int {
	ro.mu.Lock()
	defer ro.mu.Unlock()
	return ro.issued
}

// progress counts the clients that have left and those that are yet to be told. isSettled reports that none is on its way.
func (ro *round) progress() (moved, left int, isSettled bool) {
	unsettled := 0
	for _, s := range ro.sources {
		unsettled += len(s.requests) + s.drain.settleOldReleases(releaseOutcomeTime)
		moved += int(s.drain.moved[byPoll].Load() + s.drain.moved[byTunnel].Load())
	}
	ro.mu.Lock()
	defer ro.mu.Unlock()
	ro.tickets = slices.DeleteFunc(ro.tickets, func(t ticket) bool { return time.Since(t.issued) > ticketLifetime })
	for _, s := range ro.sources {
		left += s.left
	}
	return moved, min(left, ro.budget), unsettled+len(ro.tickets) == 0
}

// followRequests repeats the releases that the comet of s has put off. After half of its ticket's lifetime a client stays, and
// another may go in its place.
func (ro *round) followRequests(s *source) {
	s.requests.forgetEnded(s.drain)
	for t, r := range s.requests {
		switch age := time.Since(r.first); {
		case age > ticketLifetime/2 && r.isPutOff(t):
			delete(s.requests, t)
			ro.returnTicket(s, r.ticket)
		case age > ticketLifetime: // The tunnel is closing, but its client reads slowly.
			delete(s.requests, t)
		}
	}
	s.requests.repeat(s.drain, ro.fleet.Snapshot())
}

// moveTunnels moves the WebSockets of s whose turn has come. It gives s up when no client is left there that could move.
func (ro *round) moveTunnels(s *source, cs *census) {
	c := s.drain.comet
	if ro.sourceOf(c) == nil {
		return
	}
	for ; len(s.tunnels) > 0; s.tunnels = s.tunnels[1:] {
		t := s.tunnels[0]
		client := s.drain.owner.ClientOf(t)
		isOpen := t.GracefulReason() == tunnel.None && s.drain.tunnels.Has(t)
		if !client.HasSession || client.IsUnmovable || !isOpen || !s.drain.canAdviseHandshake(t) {
			continue
		}
		if !s.drain.takeTurnIfRoom(ro.fleet.Snapshot()) {
			return
		}
		next := ticket{socket: client.Socket, browser: client.Browser}
		next.to = ro.issueTicket(s, next)
		if next.to == nil {
			s.drain.returnTurn()
			return
		}
		s.requests.moveClient(s.drain, t, next)
	}
	if all, fixed := cs.countPollers(c); all == fixed {
		ro.mu.Lock()
		s.left = 0
		ro.mu.Unlock()
	}
}
