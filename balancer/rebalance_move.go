package balancer

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/balancer/internal/arrival"
	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/balancer/internal/rebalanceplan"
	"github.com/halleycomet/halley/balancer/internal/tunnel"
	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/web/sticky"
)

const (
	// ticketLifetime is how long a client that was told to move has to begin its next session. It may do so through another
	// balancer.
	ticketLifetime = 10 * time.Second
	// maxTickets limits the clients that are on their way. No more are told to move meanwhile.
	maxTickets = 4096
)

// rebalanceRound carries out one plan. Clients leave their comets as in a drain. But those comets go on taking new
// sessions, so each client gets a ticket that names its next comet, whatever its cookie says.
type rebalanceRound struct {
	// Fixed after construction.
	fleet   *fleet.Fleet
	sources []*moveSource

	mu sync.Mutex
	// Guarded by mu.
	targets []*moveTarget
	tickets []moveTicket // oldest first
	issued  int          // tickets, except those that were returned
	budget  int          // moves left
}

// moveSource is a comet that gives clients away.
type moveSource struct {
	drain    *drain          // paces the moves and ends the old sessions; the comet's backend does not know of it
	tunnels  []tunnel.Closer // those yet to be considered; owned by the rebalancer's goroutine
	requests releaseRequests // owned by the same goroutine
	left     int             // guarded by rebalanceRound.mu
}

// moveTarget is a comet that takes clients.
type moveTarget struct {
	comet       *fleet.Comet
	load        rebalanceplan.Load // before the round
	quota, took int
}

// moveTicket names the next comet of a client that was told to move. The client is recognized by its WebSocket if that stays
// open, or by its cookie. If it has neither, any session that would be placed by load does as well.
type moveTicket struct {
	to      *fleet.Comet
	socket  *webSocket
	browser clientKey
	issued  time.Time
}

func (m *drainManager) newRebalanceRound(comets []*fleet.Comet, loads []rebalanceplan.Load, plan rebalanceplan.Plan, budget int, arrivals *arrival.Move) *rebalanceRound {
	ro := &rebalanceRound{fleet: m.fleet, budget: budget}
	for i, c := range comets {
		switch n := plan[i]; {
		case n < 0:
			dr := newDrain(c, m.live.conf(), int64(-n), arrivals)
			dr.forRebalance = true
			ro.sources = append(ro.sources, &moveSource{drain: dr, tunnels: backendOf(c).tunnels.All(), requests: releaseRequests{}, left: -n})
		case n > 0:
			ro.targets = append(ro.targets, &moveTarget{comet: c, load: loads[i], quota: n})
		}
	}
	return ro
}

// sourceOf returns nil unless c has clients left to give away.
func (ro *rebalanceRound) sourceOf(c *fleet.Comet) *moveSource {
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
func (ro *rebalanceRound) emptiestTarget() (best *moveTarget) {
	if ro.budget == 0 || len(ro.tickets) == maxTickets {
		return nil
	}
	for _, to := range ro.targets {
		if to.comet.Is(lifecycle.Healthy) && to.took < ro.fleet.SlowStartQuota(to.comet, to.quota) &&
			(best == nil || (to.load.Clients+to.took)*best.load.Weight < (best.load.Clients+best.took)*to.load.Weight) {
			best = to
		}
	}
	return best
}

// isBlocked reports whether no comet can take a client now, as during a slow start. A nil round is never blocked.
func (ro *rebalanceRound) isBlocked() bool {
	if ro == nil {
		return false
	}
	ro.mu.Lock()
	defer ro.mu.Unlock()
	return ro.emptiestTarget() == nil
}

// issueTicket gives a client of s a ticket, and returns the comet that it names. It returns nil if the client stays.
func (ro *rebalanceRound) issueTicket(s *moveSource, t moveTicket) *fleet.Comet {
	ro.mu.Lock()
	defer ro.mu.Unlock()
	best := ro.emptiestTarget()
	if best == nil || s.left == 0 {
		return nil
	}
	s.left--
	best.took++
	ro.issued++
	ro.budget--
	t.to, t.issued = best.comet, time.Now()
	ro.tickets = append(ro.tickets, t)
	return t.to
}

// returnTicket undoes issueTicket for a client that stays for now. t names the comet that issueTicket has returned.
func (ro *rebalanceRound) returnTicket(s *moveSource, t moveTicket) {
	ro.takeTicket(func(other moveTicket) bool {
		return other.socket == t.socket && other.browser == t.browser && other.to == t.to
	})
	ro.mu.Lock()
	defer ro.mu.Unlock()
	ro.issued--
	if ro.budget == 0 { // The round may have been stopped. Otherwise the next one counts again.
		return
	}
	ro.budget++
	s.left++
	for _, target := range ro.targets {
		if target.comet == t.to {
			target.took--
		}
	}
}

// stop ends the moves. The tickets stay valid.
func (ro *rebalanceRound) stop() {
	ro.mu.Lock()
	defer ro.mu.Unlock()
	ro.budget = 0
}

// spentBudget includes the moves that have come to nothing, so that a rebalancing does not keep repeating them.
func (ro *rebalanceRound) spentBudget() int {
	ro.mu.Lock()
	defer ro.mu.Unlock()
	return ro.issued
}

// progress counts the clients that have left and those that are yet to be told. isSettled reports that none is on its way.
func (ro *rebalanceRound) progress() (moved, left int, isSettled bool) {
	unsettled := 0
	for _, s := range ro.sources {
		unsettled += len(s.requests) + s.drain.settleOldReleases(releaseOutcomeTime)
		moved += int(s.drain.moved[movedByPoll].Load() + s.drain.moved[movedByTunnel].Load())
	}
	ro.mu.Lock()
	defer ro.mu.Unlock()
	ro.tickets = slices.DeleteFunc(ro.tickets, func(t moveTicket) bool { return time.Since(t.issued) > ticketLifetime })
	for _, s := range ro.sources {
		left += s.left
	}
	return moved, min(left, ro.budget), unsettled+len(ro.tickets) == 0
}

// followRequests repeats the releases that the comet of s has put off. After half of its ticket's lifetime a client stays, and
// another may go in its place.
func (ro *rebalanceRound) followRequests(s *moveSource) {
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
func (ro *rebalanceRound) moveTunnels(s *moveSource, n *census) {
	c := s.drain.comet
	if ro.sourceOf(c) == nil {
		return
	}
	for ; len(s.tunnels) > 0; s.tunnels = s.tunnels[1:] {
		t := s.tunnels[0]
		o := ownerOfTunnel(t)
		if !o.hasBayeuxSession() || o.unmovable.Load() || t.GracefulReason() != tunnel.None || !s.drain.canAdviseHandshake(t) || !backendOf(c).tunnels.Has(t) {
			continue
		}
		if !s.drain.mayMoveAnother(ro.fleet.Snapshot()) || !s.drain.takeMoveToken() {
			return
		}
		ticket := moveTicket{socket: o.socket, browser: o.browser}
		ticket.to = ro.issueTicket(s, ticket)
		if ticket.to == nil {
			s.drain.returnMoveToken()
			return
		}
		s.requests.moveClient(s.drain, t, ticket)
	}
	if all, fixed := n.countPollers(c); all == fixed {
		ro.mu.Lock()
		s.left = 0
		ro.mu.Unlock()
	}
}

// noteMovable records what a rebalancing has to know of a new tunnel. Without a cookie, a client can only be told from
// others by a WebSocket that stays open, and finds its session again only if that is not placed by address.
func (o *tunnelOwner) noteMovable(rq *request, d fleet.Decision) {
	f := o.b.fleet
	o.bayeux, o.browser = rq.Kind == fleet.KindBayeux, clientKeyOf(f.BrowserID(cmp.Or(d.SetCookie, rq.Cookie)))
	o.unmovable.Store(o.browser == 0 && (o.socket == nil || !f.PlacesByLoad()))
}

// assignNextComet names the next comet of a poll's client, which the answer is about to move. It names it in the cookie
// as well, for a handshake that goes through another balancer. It returns false if the client stays after all.
func (b *Balancer) assignNextComet(rq *request, connectReply *bayeux.Message, why Reason) bool {
	m, browser := rq.dismissal, b.fleet.BrowserID(rq.Cookie)
	if a, _ := bayeux.ParseAdvice(connectReply.Advice); a.MultipleClients && why != ReasonClientID {
		return false // the census has not seen the browser's other tab, whose poll is still held
	}
	if m.next == nil {
		m.next = m.round.issueTicket(m.source, moveTicket{browser: clientKeyOf(browser)})
	}
	if m.next != nil && browser != "" {
		rq.ctx.Response.Header.Add(fasthttp.HeaderSetCookie, rq.conf.Cookie.SetCookie(sticky.Repin(m.next.NameTag, browser)))
		if affinity := b.fleet.MissingAffinity(&rq.RoutingKeys); affinity != "" {
			rq.ctx.Response.Header.Add(fasthttp.HeaderSetCookie, rq.conf.affinityCookie.SetCookie(affinity))
		}
	}
	return m.next != nil
}

// routeByTicket redirects a request that begins a session, if its client has a ticket.
func (b *Balancer) routeByTicket(rq *request, d fleet.Decision) fleet.Decision {
	ro, s := b.drains.rebalancer.round.Load(), rq.wait.socket
	mayBeginSession := rq.Kind == fleet.KindBayeux && (rq.Handshake || rq.Upgrade)
	followsExistingSession := s != nil && !rq.Rehandshake && (s.state != socketResuming || rq.searches > 0)
	if ro == nil || d.Comet == nil || !mayBeginSession || followsExistingSession {
		return d
	}
	browser := clientKeyOf(b.fleet.BrowserID(rq.Cookie))
	to := ro.takeTicket(func(t moveTicket) bool {
		if s != nil {
			return t.socket == s
		}
		return t.browser == browser && (browser != 0 || d.Reason == ReasonPlacedLoad)
	})
	if to == nil {
		return d
	}
	return b.fleet.Steer(&rq.RoutingKeys, d, to)
}

// takeTicketOfMove returns the comet that a rebalancing has chosen for the session of a request, or nil.
func (b *Balancer) takeTicketOfMove(rq *request) *fleet.Comet {
	ro, s, chosen := b.drains.rebalancer.round.Load(), rq.wait.socket, rq.nextComet
	rq.nextComet = nil
	if ro == nil || (s == nil && chosen == nil) {
		return chosen
	}
	browser := clientKeyOf(b.fleet.BrowserID(rq.Cookie))
	return ro.takeTicket(func(t moveTicket) bool {
		if s != nil {
			return t.socket == s
		}
		return t.socket == nil && t.browser == browser && t.to == chosen
	})
}

// takeTicket removes the first ticket that matches, and returns its comet if that is still healthy.
func (ro *rebalanceRound) takeTicket(matches func(moveTicket) bool) *fleet.Comet {
	ro.mu.Lock()
	defer ro.mu.Unlock()
	i := slices.IndexFunc(ro.tickets, matches)
	if i < 0 {
		return nil
	}
	to := ro.tickets[i].to
	ro.tickets = slices.Delete(ro.tickets, i, i+1)
	if !to.Is(lifecycle.Healthy) {
		return nil
	}
	return to
}
