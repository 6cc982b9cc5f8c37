package fleet

import (
	"cmp"
	"strings"

	"github.com/halleycomet/halley/internal/web/sticky"
)

// An application server may keep a user's login in its memory. So a browser uses only one application server, its login server:
//
//  1. Its cookies name the login server (findLoginServer). A browser without cookies is given one (placeBrowser).
//  2. Application requests go to the login server, and wait for it while it is paused (routeAppRequest).
//  3. New Bayeux sessions go to the login server, or to a comet that serves no application (keepWithLogin).
//  4. While the login server is unavailable, one other server stands in. It becomes the login server only when it sets a cookie, which may
//     be a new login, and never during a pause (addAffinity).
//  5. A login server that is avoided keeps its application requests. If it is only a guess, new sessions go to a stand-in
//     (standInForSessions).

// Login is what a request tells of the server that has its user's login.
type Login struct {
	Affinity   string // value of the affinity cookie, see affinityValue
	Route      string // value of another proxy's cookie: a server's name, or anything that ends in .NAME
	HasCookies bool   // there is a cookie other than the browser cookie, so there may be a login
}

// loginServer is where a browser's requests go for the sake of its login.
type loginServer struct {
	server       *Comet // nil if nothing leads to one
	reason       Reason // for an application request
	isByAffinity bool   // the affinity cookie names the server
	standIn      bool   // the server takes the place of one that is unavailable, and may return with the login
	paused       *Comet // that other server, if it is only paused
	shunned      *Comet // that other server, if it is only avoided, and the request is for the Bayeux endpoint
	routed       *Comet // the server that the route cookie names, or nil
}

// namedServers are the servers that a request's cookies name. Each may be nil.
type namedServers struct {
	byAffinity, byRoute, byBrowserCookie *Comet

	hasAffinity bool   // there is an affinity cookie in force, although its server may be unknown
	random      string // the part of the affinity cookie or the browser cookie that identifies the browser
}

func serversNamedBy(r *RoutingKeys, s *Snapshot) namedServers {
	affinityTag, affinityRandom, hasAffinity := sticky.SplitCookie(r.Affinity)
	browserTag, browserRandom, _ := sticky.SplitCookie(r.Cookie)
	n := namedServers{
		byAffinity: s.byNameTag[affinityTag], byRoute: s.findByRouteCookie(r.Route), hasAffinity: hasAffinity, random: cmp.Or(affinityRandom, browserRandom),
	}
	if c := s.byNameTag[browserTag]; c != nil && c.hasApplication() {
		n.byBrowserCookie = c
	}
	// The other proxy has placed the browser anew since it was bound, so the affinity cookie is out of date.
	if n.byRoute != n.byAffinity && s.servesApplication(n.byRoute) && !strings.HasPrefix(affinityRandom, string(n.byRoute.NameTag)) {
		n.byAffinity, n.hasAffinity = nil, false
	}
	return n
}

// findLoginServer takes the first of these that leads to an application server: the affinity cookie, the route cookie, the browser
// cookie, the client's address. A login that has no affinity cookie is most likely where the last two lead.
func findLoginServer(r *RoutingKeys, s *Snapshot, o *routeOptions) loginServer {
	if !o.keys.Cookie {
		return loginServer{}
	}
	named := serversNamedBy(r, s)
	h := loginServer{reason: ReasonPageCookie, routed: named.byRoute, standIn: named.hasAffinity || named.byRoute != nil}
	usual := cmp.Or(named.byAffinity, named.byRoute, named.byBrowserCookie) // the login server if all servers were well
	switch {
	case s.servesApplication(named.byAffinity):
		h.server, h.isByAffinity, h.standIn = named.byAffinity, true, false
	case s.servesApplication(named.byRoute):
		h.server, h.standIn = named.byRoute, named.hasAffinity
	case s.keepsBrowsersWithoutAffinity(named.byBrowserCookie) && (r.HasCookies || !o.shuns(named.byBrowserCookie)):
		h.server = named.byBrowserCookie
	case named.hasAffinity, named.byBrowserCookie != nil: // all tabs and balancers choose the same stand-in
		h.server = chooseByHashAmong(s.Comets, hashOf(named.random), o.newBrowserRank)
		h.reason, h.standIn = ReasonPageRehomed, true
	case r.HasCookies && o.keys.IP:
		key := o.prefixes.key(r.IP)
		usual = cmp.Or(usual, chooseByHashAmong(s.Comets, key, (*Comet).listedRank))
		h.server, h.reason = chooseByHashAmong(s.Comets, key, workLogin.rank), ReasonPageIP
		h.standIn = h.standIn || h.server != usual
	}
	if r.HasCookies && usual != nil && usual.hasApplication() && usual.IsPaused() {
		h.paused = usual
	}
	return h
}

// keepsBrowsersWithoutAffinity reports whether the browser cookie alone makes c, which may be nil, a browser's login server. It does not
// hold anybody at a backup that is no longer needed.
func (s *Snapshot) keepsBrowsersWithoutAffinity(c *Comet) bool {
	return s.servesApplication(c) && !(c.Backup() && s.hasBetterAt(workAppRequest.rank, c))
}

// findSessionLoginServer is findLoginServer for the Bayeux endpoint, where a mere guess does not always bind a session.
func findSessionLoginServer(r *RoutingKeys, s *Snapshot, o *routeOptions) loginServer {
	if !r.HasCookies {
		return loginServer{}
	}
	switch h := findLoginServer(r, s, o); {
	case h.server == nil, !h.server.IsAlive():
	case h.server.Gossips && !h.isByAffinity: // Halley's comets take a user's session wherever the application's pages came from
	case h.reason == ReasonPageIP && r.Handshake && o.place == PlaceLoad:
	case o.shuns(h.server):
		return h.standInForSessions(r, s, o)
	default:
		return h
	}
	return loginServer{}
}

func (h loginServer) isNamed() bool {
	return h.isByAffinity || (h.routed != nil && h.server == h.routed)
}

// standInForSessions replaces a login server that is avoided. A browser that is known to have its login there stays, since no other server
// would let it in, unless its session has moved already.
func (h loginServer) standInForSessions(r *RoutingKeys, s *Snapshot, o *routeOptions) loginServer {
	tag, random, hasBrowserCookie := sticky.SplitCookie(r.Cookie)
	standIn := s.byNameTag[tag]
	switch {
	case standIn != nil && standIn.LetsUsersIn() && !o.shuns(standIn):
	case h.isNamed():
		return h
	case hasBrowserCookie:
		standIn = chooseByHashAmong(s.Comets, hashOf(random), o.sessionRank)
	default:
		standIn = chooseByHashAmong(s.Comets, o.prefixes.key(r.IP), o.sessionRank)
	}
	if standIn != nil && standIn != h.server {
		h.shunned = h.server
		h.server = standIn
	}
	return h
}

// routeAppRequest routes an application request.
func routeAppRequest(r *RoutingKeys, s *Snapshot, o *routeOptions) Decision {
	h := findLoginServer(r, s, o)
	if h.paused != nil {
		return Decision{Paused: h.paused, Reason: ReasonPagePaused}
	}
	isNewBrowser := h.server == nil && r.Navigates
	if h.server == nil {
		h.server, h.reason = placeBrowser(r, s, o)
	}
	isClosedToNewUsers := h.reason != ReasonPageCookie && s.NumAccepting() == 0
	if h.server == nil || isClosedToNewUsers {
		return Decision{Reason: ReasonPageNoComet}
	}
	if page := s.maintenancePageFor(h.server, o.prefixes.key(r.IP)); page != nil {
		return Decision{Comet: page, Reason: ReasonPageRehomed}
	}
	return h.addAffinity(r, Decision{Comet: h.server, Reason: h.reason, isNewBrowser: isNewBrowser}, o)
}

// keepWithLogin corrects the decision for a request at the Bayeux endpoint that no session key has routed, so that it
// does not reach an application server other than its login server.
func keepWithLogin(r *RoutingKeys, d Decision, s *Snapshot, o *routeOptions) Decision {
	switch h := findSessionLoginServer(r, s, o); {
	case h.server == nil:
		return d
	case r.beginsSession():
		return h.addAffinity(r, h.placeNewSession(r, d, s, o), o)
	case h.reason == ReasonPageIP:
		return Decision{Comet: h.server, Reason: reasonByKind(r, ReasonIP, ReasonPageIP)}
	case o.movesSessionsFrom(h.server, s):
		return d
	default:
		return Decision{Comet: h.server, Reason: reasonByKind(r, ReasonLogin, ReasonPageCookie)}
	}
}

// placeNewSession corrects d, which was made without regard to logins. Comets that serve no application keep their share of
// new sessions, and take those of a login server that drains. Only if there is no such comet do these go to another server.
func (h loginServer) placeNewSession(r *RoutingKeys, d Decision, s *Snapshot, o *routeOptions) Decision {
	needsNoLogin := d.Comet != nil && !d.Comet.hasApplication()
	if needsNoLogin || d.Comet == h.server {
		return d
	}
	if h.server.keepsUsers() {
		return r.redirectForLogin(d, h.server, o)
	}
	if c := pickLessLoadedAmong(s.Comets, o, (*Comet).rankWithoutApplication); c != nil {
		return r.redirectForLogin(d, c, o)
	}
	return d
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

// addAffinity lets the response name the login server in the affinity cookie.
func (h loginServer) addAffinity(r *RoutingKeys, d Decision, o *routeOptions) Decision {
	// A backup may be a maintenance page, which its visitors must be able to leave. So must those of a server that fails sessions.
	bindsOnlyOnLogin := h.isByAffinity || h.standIn || h.server.Backup() || o.shuns(h.server)
	isUnnamed := r.Affinity == "" && h.routed == nil // a new browser cookie would make a stand-in the login server
	switch {
	case !o.keys.Cookie:
	case h.paused != nil:
		if isUnnamed {
			d.Affinity = o.newCookie(h.paused.NameTag)
		}
	case h.shunned != nil:
		if isUnnamed && d.SetCookie != "" {
			d.Affinity = o.newCookie(h.shunned.NameTag)
		}
	case !bindsOnlyOnLogin:
		d.Affinity = h.affinityValue(r, o)
	case d.Comet == h.server:
		d.Affinity, d.AffinityOnLogin = h.affinityValue(r, o), true
	}
	return d
}

// affinityValue has the form of a browser cookie. Its random part begins with the tag of the server that the route cookie
// names, if any, so that a change of that cookie shows.
func (h loginServer) affinityValue(r *RoutingKeys, o *routeOptions) string {
	if h.isByAffinity {
		return r.Affinity
	}
	affinity := o.newCookie(h.server.NameTag)
	if h.routed != nil {
		affinity = sticky.Repin(h.server.NameTag, string(h.routed.NameTag)+affinity[2*sticky.TagLen:])
	}
	return affinity
}

// MissingAffinity returns the affinity cookie that a browser needs before its browser cookie changes, or "".
func (f *Fleet) MissingAffinity(r *RoutingKeys) string {
	o := f.currentRouteOptions()
	if h := findSessionLoginServer(r, f.Snapshot(), &o); h.server != nil {
		return h.addAffinity(r, Decision{}, &o).Affinity
	}
	return ""
}

// HasLoginElsewhere reports whether the request's cookies lead to a login at another server than c, which is in service or
// only paused. c does not know that login, and must not replace its cookies.
func (f *Fleet) HasLoginElsewhere(r *RoutingKeys, c *Comet) bool {
	o := f.currentRouteOptions()
	s := f.Snapshot()
	o.shunFailures(r, s)
	h := findLoginServer(r, s, &o)
	if h.paused != nil {
		return h.paused != c.Current()
	}
	mayHaveLogin := h.isNamed() || (h.server != nil && o.shuns(h.server))
	return mayHaveLogin && h.server != c.Current() && h.server.keepsUsers()
}

// KnowsRoute reports whether the value of a route cookie names a server.
func (s *Snapshot) KnowsRoute(value string) bool { return s.findByRouteCookie(value) != nil }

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

// A maintenance page gets new visitors by its rank, like any other server. The rest of this file shows it to the users that a failing server holds.

// isMaintenancePage reports whether the server is a backup with no sign of the application.
func (c *Comet) isMaintenancePage() bool {
	return c.Backup() && !c.SpeaksBayeux() && !c.hasLoginFilter.Load()
}

// maintenancePageFor returns the maintenance page that a user of c sees instead of its errors, or nil. There is one only while no other
// server has a better rank. The caller sets no cookie, so that the user finds the login again when c recovers.
func (s *Snapshot) maintenancePageFor(c *Comet, address uint64) *Comet {
	if !c.assessment().yieldsToMaintenancePage {
		return nil
	}
	if best := chooseByHashAmong(s.Comets, address, workAppRequest.rank); best != nil && best.isMaintenancePage() {
		return best
	}
	return nil
}
