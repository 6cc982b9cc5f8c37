package fleet

import "slices"

// Halley's comets can pass a session on to each other, after which its clientId no longer names its comet.

// MoveKey returns the key with which the balancer proves itself to a comet that takes part in moves. It is empty for any other
// server, and if requests are not routed by their clientIds.
func (f *Fleet) MoveKey(c *Comet) string {
	if c.moveKey == "" || !f.cfg.Settings().Keys.ClientID {
		return ""
	}
	return c.moveKey
}

// NoteRelease records that c may have passed sessions on, so that they may outlive it.
func (c *Comet) NoteRelease() {
	if c.moveKey != "" {
		c.mayHaveReleased.Store(true)
	}
}

// MayHaveReleased reports whether c has drained, or was seen to pass a session on.
func (c *Comet) MayHaveReleased() bool { return c.mayHaveReleased.Load() }

// PlaceMovedSession chooses the comet that is to take over a session, or to find it. It returns nil if there is none beside
// those that were asked already. The tabs of a browser stay together, as they do for new sessions.
func (f *Fleet) PlaceMovedSession(r *RoutingKeys, asked []*Comet) *Comet {
	s, o := f.Snapshot(), f.currentRouteOptions()
	isUnfit := func(c *Comet) bool { return f.MoveKey(c) == "" || !c.IsAlive() || slices.Contains(asked, c) }
	comets := slices.DeleteFunc(slices.Clone(s.Comets), isUnfit)
	if loginServer := findSessionLoginServer(r, s, &o).server; slices.Contains(comets, loginServer) && loginServer.keepsUsers() {
		return loginServer
	}
	var chosen *Comet
	if browser := f.BrowserID(r.Cookie); browser != "" && !r.CanReattach {
		chosen = chooseByHashAmong(comets, hashOf(browser), o.sessionRank)
	} else {
		chosen = pickLessLoaded(comets, &o)
	}
	if chosen == nil && len(comets) > 0 {
		return comets[0] // it takes no session, but can say where one is
	}
	return chosen
}

// NoteArrival counts a session that is moving to c in its load, until the comet reports that itself.
func (c *Comet) NoteArrival() { c.Load.placed.Add(1) }
