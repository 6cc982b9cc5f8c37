package balancer

import (
	"time"

	"github.com/halleycomet/halley/balancer/internal/tunnel"
)

// releaseRetry is the pause before a comet is asked again to release the session of a WebSocket.
const releaseRetry = 250 * time.Millisecond

// releaseRequests are the tunnels that have had their turn in a drain or a rebalancing, and whose comet has not acted yet.
// A comet may put a release off, as during a remote call, and serves the client meanwhile. They belong to one goroutine.
type releaseRequests map[tunnel.Closer]*releaseRequest

type releaseRequest struct {
	tunnel      *tunnel.Tunnel
	first, last time.Time // These are the times at which the comet was asked.
}

// moveClient begins to take a tunnel's client off its comet. Only a comet that has accepted the barrier can put that off.
func (rs releaseRequests) moveClient(dr *drain, closer tunnel.Closer) {
	ownerOfTunnel(closer).noteDeparture(dr)
	t, ok := closer.(*tunnel.Tunnel)
	if !ok || !t.HasBarrier() {
		closer.CloseGracefully(tunnel.Draining)
		return
	}
	now := time.Now()
	rs[t] = &releaseRequest{tunnel: t, first: now, last: now}
	t.RequestRelease()
}

// repeat asks again for the releases that were put off, within the drain's rate. It forgets the requests that are settled
// or older than maxAge.
func (rs releaseRequests) repeat(dr *drain, maxAge time.Duration) {
	now := time.Now()
	for t, r := range rs {
		isSettled := t.GracefulReason() != tunnel.None || !backendOf(dr.comet).tunnels.Has(t)
		switch {
		case isSettled || now.Sub(r.first) > maxAge:
			delete(rs, t)
		case now.Sub(r.last) >= releaseRetry && dr.takeMoveToken():
			r.last = now
			r.tunnel.RequestRelease()
		}
	}
}
