package balancer

import (
	"time"

	"github.com/halleycomet/halley/balancer/internal/arrival"
	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/tunnel"
)

// releaseRetry is the pause before a comet is asked again to release the session of a WebSocket.
const releaseRetry = 250 * time.Millisecond

// releaseRequests are the tunnels that have had a turn in a drain or a rebalancing, and have not ended yet. A comet may put
// a release off, as during a remote call, and serves the client meanwhile. They belong to one goroutine.
type releaseRequests map[tunnel.Closer]*releaseRequest

type releaseRequest struct {
	first, last time.Time  // These are the times at which the comet was asked.
	turnBegan   time.Time  // From then on, the client counts as under way for arrival.ShowTime.
	ticket      moveTicket // Only a rebalancing has one.
}

// moveClient begins to take a tunnel's client off its comet.
func (rs releaseRequests) moveClient(dr *drain, t tunnel.Closer, ticket moveTicket) {
	now := time.Now()
	rs[t] = &releaseRequest{first: now, last: now, turnBegan: now, ticket: ticket}
	ownerOfTunnel(t).noteDeparture(dr)
	requestRelease(t)
}

// requestRelease asks for the end of a tunnel. Only a comet that has accepted the barrier can put that off.
func requestRelease(closer tunnel.Closer) {
	if t, ok := closer.(*tunnel.Tunnel); ok && t.HasBarrier() {
		t.RequestRelease()
	} else {
		closer.CloseGracefully(tunnel.Draining)
	}
}

// forgetEnded removes the tunnels that have ended.
func (rs releaseRequests) forgetEnded(dr *drain) {
	for t := range rs {
		if !backendOf(dr.comet).tunnels.Has(t) {
			delete(rs, t)
		}
	}
}

func (r *releaseRequest) isPutOff(t tunnel.Closer) bool {
	return t.GracefulReason() == tunnel.None && time.Since(r.last) >= releaseRetry
}

// repeat asks again for the releases that were put off. A client that no longer counts as under way needs a new turn, because
// all would otherwise leave at once when a common obstacle passes, such as a broken link.
func (rs releaseRequests) repeat(dr *drain, s *fleet.Snapshot) {
	now := time.Now()
	hasRoom := dr.mayMoveAnother(s)
	for t, r := range rs {
		needsTurn := now.Sub(r.turnBegan) >= arrival.ShowTime
		if !r.isPutOff(t) || (needsTurn && !hasRoom) {
			continue
		}
		if !dr.takeMoveToken() {
			return
		}
		if needsTurn {
			r.turnBegan = now
			ownerOfTunnel(t).noteDeparture(dr)
			hasRoom = dr.mayMoveAnother(s)
		}
		r.last = now
		requestRelease(t)
	}
}
