package fleet

import (
	"slices"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
)

// This file says which servers get application requests ("pages").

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
	case c == nil, !c.hasPages():
		return false
	case !c.assessment().holdsLogins, c.HasOutlastedPause(): // a pause may end between two checks
		return s.isBestForItsUsers(c)
	}
	isDrained := !c.keepsUsers() && c.emptied.Load()
	return !isDrained || s.NumAccepting() == 0
}

// isBestForItsUsers reports whether the users of a server that has no claim to them would be no better off elsewhere. A server that
// nobody has tried keeps them against one that fails its checks too, or they would lose their logins to whichever was tried first.
func (s *Snapshot) isBestForItsUsers(c *Comet) bool {
	own := c.assessment().grades[workPage]
	return own != gradeBarred && !s.hasBetterAt(func(other *Comet) (rank int, weight uint64) {
		if other != c && own == gradeUnproven && other.FailsChecks() {
			return worstRank, 0
		}
		return workPage.rank(other)
	}, c)
}

// keepsUsers reports whether c lives, and nobody is being moved from it.
func (c *Comet) keepsUsers() bool {
	return c.IsAlive() && (!c.Is(lifecycle.Draining) || c.KeepsClients())
}

// listedRank ranks the application servers as if no server were away.
func (c *Comet) listedRank() (rank int, weight uint64) {
	if !c.hasPages() {
		return worstRank, 0
	}
	return int(c.tier.Load()), uint64(c.weight.Load())
}

// pagelessRank ranks the comets without pages for a new session.
func (c *Comet) pagelessRank() (rank int, weight uint64) {
	if c.hasPages() {
		return worstRank, 0
	}
	return workSession.rank(c)
}
