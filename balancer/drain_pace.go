package balancer

import (
	"cmp"
	"hash/maphash"
	"time"

	"github.com/valyala/fasthttp"
	"golang.org/x/time/rate"

	"github.com/halleycomet/halley/balancer/internal/arrival"
	"github.com/halleycomet/halley/balancer/internal/fleet"
)

// This file decides when the next client of a drain or a rebalancing may go: no faster than the drain's rate, no faster
// than the other servers can take it (admission_place.go), and in a drain no slower than its time requires.

// drainRate returns how many clients to move per second at most: the configured rate, or more if needed to finish in time.
func drainRate(cfg *Config, sessions int64) float64 {
	configured := cmp.Or(cfg.DrainRate, cfg.handshakeRate())
	return max(float64(configured), float64(sessions)/(drainShare*cfg.DrainTime.Seconds()))
}

// takeMoveToken takes a turn under the drain's rate, if one is left.
func (dr *drain) takeMoveToken() bool {
	for n := dr.returnedTurns.Load(); n > 0; n = dr.returnedTurns.Load() {
		if dr.returnedTurns.CompareAndSwap(n, n-1) {
			return true
		}
	}
	return dr.maxRate.Allow()
}

// returnMoveToken returns a wasted turn: routing by address also brings in clients that were already moved. At
// most one burst of returned turns is kept.
func (dr *drain) returnMoveToken() {
	if dr.returnedTurns.Add(1) > int64(dr.maxRate.Burst()) {
		dr.returnedTurns.Add(-1)
	}
}

// lastMoveDeadline is when every client should have had its turn.
func (dr *drain) lastMoveDeadline() time.Time {
	return dr.began.Add(time.Duration(drainShare * float64(dr.deadline.Sub(dr.began))))
}

// updateMinRate sets the rate at which the clients that are left must go, whether or not the others arrive.
func (dr *drain) updateMinRate(now time.Time) {
	polls, tunnels := dr.remainingClients()
	perSecond := float64(polls+tunnels+1) / max(dr.lastMoveDeadline().Sub(now).Seconds(), 0.001)
	dr.minRate.SetLimitAt(now, rate.Limit(perSecond))
	dr.minRate.SetBurstAt(now, 1+int(perSecond/4))
}

// room returns how many clients may go now, because others have arrived, for lack of time, or as a probe. A rebalancing,
// which need not move anybody, also waits while most seem to be denied.
func (dr *drain) room(s *fleet.Snapshot) int {
	if dr.forRebalance && dr.arrivals.SeemsDenied() {
		return 0
	}
	dueForDeadline := int(dr.minRate.Tokens())
	probes := 0
	if dr.releasing.Load() == 0 && dr.arrivals.IsProbeDue() {
		probes = 1
	}
	return max(dr.arrivals.Room(sessionsPerSecond(s, dr.comet)), dueForDeadline, probes)
}

func (dr *drain) mayMoveAnother(s *fleet.Snapshot) bool { return dr.room(s) > 0 }

// noteDeparture records that a client is told to begin a session elsewhere.
func (dr *drain) noteDeparture(c arrival.Client) {
	dr.minRate.Allow()
	dr.lastDeparture.Store(time.Now().UnixNano()) // it may pause before it shows up
	dr.arrivals.Depart(c, dr.comet.NameTag)
}

// identifyClient returns what a moved client is recognized by when it handshakes again.
func (b *Balancer) identifyClient(rq *request) arrival.Client {
	return arrival.Client{uint32(clientKeyOf(rq.Affinity)), uint32(clientKeyOf(b.fleet.BrowserID(rq.Cookie))), uint32(maphash.Comparable(keySeed, rq.IP))}
}

// noteHandshake tells the moves that are under way what has happened to a client's handshake at a comet.
func (m *drainManager) noteHandshake(c arrival.Client, at *fleet.Comet, e arrival.Event) {
	m.arrivals.Note(c, at.NameTag, e)
}

// noteHandshakeSent is noteHandshake for a request on its way to a comet. The new WebSocket of a moved client is not
// compressed, because of CometD's compressed messages only the first can be read, and that is the 402 for the old
// session.
func (b *Balancer) noteHandshakeSent(rq *request, at *fleet.Comet) {
	if !rq.Handshake && !rq.CanReattach {
		return
	}
	if b.drains.arrivals.Note(b.identifyClient(rq), at.NameTag, arrival.Sent) && rq.wait.socket == nil && !at.Gossips {
		rq.head.Uncompressed = true
	}
}

// asksForLogin reports whether a status is one with which a filter turns a handshake or an upgrade away.
func asksForLogin(status int) bool {
	return status == fasthttp.StatusUnauthorized || status == fasthttp.StatusForbidden || fasthttp.StatusCodeIsRedirect(status)
}
