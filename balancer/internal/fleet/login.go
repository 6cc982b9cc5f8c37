package fleet

import (
	"cmp"
	"slices"
	"strings"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/balancer/internal/rendezvous"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// A server with pages may keep a user's login in its memory. So a browser uses only one such server, its home: for its
// pages, and for its Bayeux sessions unless a comet without pages has them.

// Login is what a request tells of the server that has its user's login.
type Login struct {
	Pin        string // value of the server cookie, see serverCookieValue
	Route      string // value of another proxy's cookie: a server's name, or anything that ends in .NAME
	HasCookies bool   // there is a cookie other than the browser cookie, so there may be a login
}

// home is the server that has a browser's login, if there is one.
type home struct {
	server  *Comet // nil if nothing leads to one
	routed  *Comet // the server that the route cookie names, or nil
	reason  Reason // for a page
	pinned  bool   // the server cookie names it
	standIn bool   // it takes the place of a server that is away, and may return with the login
}

// findLoginServer takes the first of these that leads to a server with pages: the server cookie, the route cookie, the browser
// cookie, the address. Earlier releases sent pages by the last two, so logins that have no pin are there.
func findLoginServer(r *RoutingKeys, s *Snapshot, o *routeOptions) home {
	if !o.keys.Cookie {
		return home{}
	}
	pinTag, pinRandom, hasPin := sticky.SplitCookie(r.Pin)
	tag, random, _ := sticky.SplitCookie(r.Cookie)
	pinned, routed, last := s.byNameTag[pinTag], s.findByRouteCookie(r.Route), s.byNameTag[tag]
	// The other proxy has placed the browser since it was pinned.
	rerouted := routed != pinned && s.servesPages(routed) && !strings.HasPrefix(pinRandom, string(routed.NameTag))
	h := home{routed: routed, reason: ReasonPageCookie, standIn: !rerouted && (hasPin || routed != nil)}
	switch {
	case s.servesPages(pinned) && !rerouted:
		h.server, h.pinned = pinned, true
	case s.servesPages(routed):
		h.server = routed
	case s.servesPages(last) && !last.IsAvoided():
		h.server = last
	case hasPin, last != nil && last.hasPages():
		h.server = chooseByHashAmong(s.Comets, rendezvous.Hash(cmp.Or(pinRandom, random)), (*Comet).pageRank)
		h.reason, h.standIn = ReasonPageRehomed, true
	case r.HasCookies && o.keys.IP:
		key := o.prefixes.Key(r.IP)
		h.server, h.reason = chooseByHashAmong(s.Comets, key, (*Comet).loginRank), ReasonPageIP
		h.standIn = h.standIn || h.server != chooseByHashAmong(s.Comets, key, (*Comet).listedRank)
	}
	return h
}

// findSessionLoginServer is findLoginServer for the Bayeux endpoint. Halley's comets take a user's session wherever the pages came
// from, so only a pin binds it to one of them.
func findSessionLoginServer(r *RoutingKeys, s *Snapshot, o *routeOptions) home {
	if !r.HasCookies {
		return home{}
	}
	h := findLoginServer(r, s, o)
	if h.server == nil || h.server.Gossips && !h.pinned || h.reason == ReasonPageIP && r.Handshake && o.place == PlaceLoad {
		return home{}
	}
	return h
}

// routePage routes a request for the application. A browser without a home gets one by load.
func routePage(r *RoutingKeys, s *Snapshot, o *routeOptions) Decision {
	h := findLoginServer(r, s, o)
	switch {
	case h.server != nil:
	case !o.keys.IP, r.Browser && o.keys.Cookie && o.place != PlaceIP:
		h.server, h.reason = pickLessLoadedAmong(s.Comets, o, (*Comet).pageRank), ReasonPageNoKey
	default:
		h.server, h.reason = chooseByHashAmong(s.Comets, o.prefixes.Key(r.IP), (*Comet).pageRank), ReasonPageIP
	}
	if h.server == nil || h.reason != ReasonPageCookie && s.NumAccepting() == 0 { // a fleet that is closed takes no new users
		return Decision{Reason: ReasonPageNoComet}
	}
	return h.addServerCookie(r, Decision{Comet: h.server, Reason: h.reason}, o)
}

// keepWithLogin corrects the decision for a request at the Bayeux endpoint that no session key has routed, so that it
// does not reach a server with pages other than its home. Comets without pages keep their share of new sessions, and take
// those of a home that drains. Only if there is none do these go to another server.
func keepWithLogin(r *RoutingKeys, d Decision, s *Snapshot, o *routeOptions) Decision {
	h := findSessionLoginServer(r, s, o)
	switch {
	case h.server == nil:
		return d
	case !r.beginsSession() && h.reason == ReasonPageIP:
		return Decision{Comet: h.server, Reason: reasonByKind(r, ReasonIP, ReasonPageIP)}
	case !r.beginsSession() && !o.movesSessionsFrom(h.server):
		return Decision{Comet: h.server, Reason: reasonByKind(r, ReasonLogin, ReasonPageCookie)}
	case !r.beginsSession():
		return d
	case d.Comet != nil && !d.Comet.hasPages(), d.Comet == h.server:
	case h.server.keepsUsers():
		d = r.redirectForLogin(d, h.server, o)
	default:
		if c := pickLessLoadedAmong(s.Comets, o, (*Comet).pagelessRank); c != nil {
			d = r.redirectForLogin(d, c, o)
		}
	}
	return h.addServerCookie(r, d, o)
}

// redirectForLogin sends a new session to c for the sake of its login, and the browser cookie with it.
func (r *RoutingKeys) redirectForLogin(d Decision, c *Comet, o *routeOptions) Decision {
	switch _, _, tagged := sticky.SplitCookie(r.Cookie); {
	case tagged:
		d.SetCookie = r.Cookie
	case d.Comet == nil && needsNewCookie(r, c, o.keys):
		d.SetCookie = o.newCookie(c.NameTag)
	}
	d = d.withComet(c)
	d.Reason = ReasonLogin
	return d
}

// addServerCookie lets the answer name the home in the server cookie.
func (h home) addServerCookie(r *RoutingKeys, d Decision, o *routeOptions) Decision {
	if mayWait := h.pinned || h.standIn; o.keys.Cookie && (!mayWait || d.Comet == h.server) {
		d.Pin, d.PinOnLogin = h.serverCookieValue(r, o), mayWait
	}
	return d
}

// serverCookieValue has the form of a browser cookie. Its random part begins with the tag of the server that the route cookie
// names, if any, so that a change of that cookie shows.
func (h home) serverCookieValue(r *RoutingKeys, o *routeOptions) string {
	if h.pinned {
		return r.Pin
	}
	pin := o.newCookie(h.server.NameTag)
	if h.routed != nil {
		pin = sticky.Repin(h.server.NameTag, string(h.routed.NameTag)+pin[2*sticky.TagLen:])
	}
	return pin
}

// MissingPin returns the server cookie that a browser needs before its browser cookie changes, or "".
func (f *Fleet) MissingPin(r *RoutingKeys) string {
	o := f.currentRouteOptions()
	if h := findSessionLoginServer(r, f.Snapshot(), &o); h.server != nil {
		return h.addServerCookie(r, Decision{}, &o).Pin
	}
	return ""
}

// findByRouteCookie returns the server that the value of a route cookie names, or nil. Names may contain dots, so the longest
// one counts.
func (s *Snapshot) findByRouteCookie(value string) *Comet {
	const longestName = 255 // bounds the work for a long value
	value = value[max(0, len(value)-longestName-1):]
	for more := value != ""; more; _, value, more = strings.Cut(value, ".") {
		if c := s.byLabel[value]; c != nil {
			return c
		}
	}
	return nil
}

// hasPages reports whether any server has pages, be it down. A comet that gossips counts only while it answers, since it
// may never have been asked.
func (s *Snapshot) hasPages() bool {
	for _, c := range s.Comets {
		if c.hasPages() && (!c.Gossips || c.IsAlive() && !c.Is(lifecycle.Unknown)) {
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

// servesPages reports whether c, which may be nil, still gets the pages of its users.
func (s *Snapshot) servesPages(c *Comet) bool {
	return c != nil && c.hasPages() && c.IsAlive() && (c.keepsUsers() || !c.emptied.Load() || s.NumAccepting() == 0)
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
// suspect or full, unless it fails handshakes.
func (c *Comet) loginRank() (rank int, weight uint64) {
	rank, weight = c.pageRank()
	if c.AcceptsSessions() && !c.IsAvoided() {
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
