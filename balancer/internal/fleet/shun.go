package fleet

import "slices"

// Failed handshakes from a single address may be the fault of one client, so they do not change a server's state. But all users
// may be behind that address. So the server is avoided for that address only, until another server has accepted or failed it too.

func (c *Comet) failsAddress(address uint64) bool {
	a := c.assessment()
	return a.hasFailedAddress && a.failedAddress == address
}

// hasRefugeFor reports whether any server lets users in, and does not keep failing those at an address.
func (s *Snapshot) hasRefugeFor(address uint64) bool {
	return slices.ContainsFunc(s.Comets, func(c *Comet) bool { return c.LetsUsersIn() && !c.failsAddress(address) })
}

// Shuns reports whether a handshake of a client at an address should go to another server than c.
func (f *Fleet) Shuns(c *Comet, address uint64, retry RetryKey) bool {
	s, o := f.Snapshot(), f.currentRouteOptions()
	o.retry = retry
	// With other keys, a cookie may lead the repeated upgrade back to c, which would refuse a ticket that has been used.
	hasLostAddresses := o.keys.isOnlyIP() && c.assessment().isOutdone
	isShunnedByAll := (c.IsAvoided() || hasLostAddresses) && f.HasBetterFor(c, address)
	isShunnedByAddress := !o.keys.isOnlyIP() && c.failsAddress(address) && s.hasRefugeFor(address)
	return isShunnedByAll || isShunnedByAddress || o.retriesElsewhere(c, s)
}

// shunFailures prepares the options for one request. Sessions that exist are not affected, so nothing is shunned if a new
// session must be where its address leads.
func (o *routeOptions) shunFailures(r *RoutingKeys, s *Snapshot) {
	if o.keys.isOnlyIP() {
		return
	}
	if r.Handshake || r.Rehandshake {
		o.retry = o.retryKeyOf(r, s, r.Cookie)
	}
	if s.hasFailedAddress && (r.beginsSession() || r.IsForApplication()) {
		o.address = o.prefixes.key(r.IP)
		o.shunsForAddress = s.hasRefugeFor(o.address)
	}
}

// shuns reports whether c is avoided, for everybody or for this request's address.
func (o *routeOptions) shuns(c *Comet) bool {
	return c.IsAvoided() || (o.shunsForAddress && c.failsAddress(o.address))
}

// sessionRank ranks a server for this request's new session.
func (o *routeOptions) sessionRank(c *Comet) (rank int, weight uint64) {
	return o.rankUnlessShunned(c, workSession, gradeErrors)
}

// newBrowserRank ranks a server as the login server of this request's browser.
func (o *routeOptions) newBrowserRank(c *Comet) (rank int, weight uint64) {
	return o.rankUnlessShunned(c, workNewBrowser, gradeAppOnly)
}

func (o *routeOptions) rankUnlessShunned(c *Comet, w work, ifShunned grade) (rank int, weight uint64) {
	g := c.assessment().grades[w]
	if o.shuns(c) {
		g = max(g, ifShunned)
	}
	if w == workSession && c.failedClients.has(o.retry) {
		g = max(g, gradeFailedClient)
	}
	return c.rankAt(g)
}
