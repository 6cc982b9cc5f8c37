package fleet

import (
	"slices"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
)

// This file says which servers get application requests ("pages"), and ranks them.

// hasPages reports whether any server has pages, be it down. A comet that gossips counts only while it answers, since it
// may never have been asked.
func (s *Snapshot) hasPages() bool {
	for _, c := range s.Comets {
		hasAnswered := c.IsPaused() || (c.IsAlive() && !c.Is(lifecycle.Unknown))
		if c.hasPages() && (!c.Gossips || hasAnswered) {
			return true
		}
	}
	return false
}

// AllHavePages reports whether no comet is without pages.
func (s *Snapshot) AllHavePages() bool {
	return !slices.ContainsFunc(s.Comets, func(c *Comet) bool { return !c.hasPages() })
}

// NotePages records whether c may have pages, by its answer to a check.
func (c *Comet) NotePages(has bool) { c.pageless.Store(!has) }

// NoteEmptied records whether a drain has moved all of c's clients. Its pages then go to others too, so that it can be
// stopped.
func (c *Comet) NoteEmptied(is bool) { c.emptied.Store(is) }

func (c *Comet) hasPages() bool { return !c.pageless.Load() }

// servesPages reports whether c, which may be nil, still gets the application requests of its users.
func (s *Snapshot) servesPages(c *Comet) bool {
	switch {
	case c == nil, !c.hasPages(), !c.IsAlive():
		return false
	case c.isMaintenancePage(): // it has no logins, whatever cookies it sets
		return !s.HasBetter(c) && c.keepsUsers()
	case c.HasOutlastedPause(): // it is not down only for want of a witness, and a maintenance page may be better
		return !s.HasBetter(c)
	}
	isDrained := !c.keepsUsers() && c.emptied.Load()
	return !isDrained || s.NumAccepting() == 0
}

// keepsUsers reports whether c lives, and nobody is being moved from it.
func (c *Comet) keepsUsers() bool {
	return c.IsAlive() && (!c.Is(lifecycle.Draining) || c.KeepsClients())
}

// pageRank is sessionRank for pages. Servers with a weight of 0, and then those that drain, are the last resort.
func (c *Comet) pageRank() (rank int, weight uint64) {
	rank, weight = c.sessionRank()
	switch {
	case !c.hasPages(), !c.IsAlive(), c.Is(lifecycle.Unknown):
		return worstRank, 0
	case weight == 0:
		return max(rank, worstRank-1), 1
	}
	return rank, weight
}

// loginRank is pageRank for a browser that may be logged in: its address leads to the same server while that is
// suspect or full, unless it fails handshakes or has long been unresponsive.
func (c *Comet) loginRank() (rank int, weight uint64) {
	rank, weight = c.pageRank()
	if c.AcceptsSessions() && !c.IsAvoided() && !c.HasOutlastedPause() {
		rank = int(c.tier.Load())
	}
	return rank, weight
}

// listedRank is pageRank as if no server were away.
func (c *Comet) listedRank() (rank int, weight uint64) {
	if !c.hasPages() {
		return worstRank, 0
	}
	return int(c.tier.Load()), uint64(c.weight.Load())
}

// pagelessRank is sessionRank among the comets without pages.
func (c *Comet) pagelessRank() (rank int, weight uint64) {
	if c.hasPages() {
		return worstRank, 0
	}
	return c.sessionRank()
}
