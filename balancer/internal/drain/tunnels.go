package drain

import (
	"context"
	"slices"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/tunnel"
	"github.com/halleycomet/halley/internal/sleep"
)

// releaseRetry is the pause before a comet is asked again to release the session of a WebSocket.
const releaseRetry = 250 * time.Millisecond

// closeTunnels closes the tunnels to a draining comet, including new ones, as long as another comet can
// take their clients. Until drainShare of the time is over, it waits for clients that read slowly or cannot be told yet,
// and for releases that the comet puts off.
func (m *Manager) closeTunnels(ctx context.Context, dr *drain) {
	requests := releaseRequests{}
	for sleep.For(ctx, drainTick/2) {
		requests.forgetEnded(dr)
		tunnels := dr.tunnels.All() // before the check, so that none has opened after an undrain
		if len(tunnels) == 0 || !dr.mayMoveClients(m.fleet.Snapshot()) {
			continue
		}
		staying := slices.DeleteFunc(tunnels, func(t tunnel.Closer) bool { return t.GracefulReason() != tunnel.None })
		if now := time.Now(); !now.Before(dr.lastTurnDeadline()) {
			for _, t := range staying {
				dr.noteTunnelDeparture(t)
			}
			m.closeLastTunnels(ctx, dr, now)
			continue
		}
		for _, t := range staying {
			if requests[t] != nil || !dr.canAdviseHandshake(t) {
				continue
			}
			if !dr.takeTurnIfRoom(m.fleet.Snapshot()) {
				break
			}
			requests.moveClient(dr, t, ticket{})
		}
		requests.repeat(dr, m.fleet.Snapshot())
	}
}

// closeLastTunnels closes the tunnels that are left after lastTurnDeadline, in a way that the comet cannot put off. A comet
// that moves sessions may use the rest of the drain's time to finish their requests.
func (m *Manager) closeLastTunnels(ctx context.Context, dr *drain, now time.Time) {
	period := dr.tunnelClosePeriod(dr.tunnels.Len(), now)
	if m.fleet.MoveKey(dr.comet) != "" && !dr.mustForceMoves(now) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, period+drainTick) // This ends CloseGradually before it cuts tunnels off.
		defer cancel()
	}
	dr.tunnels.CloseGradually(ctx, tunnel.Draining, period, 0) // its clients subscribe in new sessions
}

// canAdviseHandshake reports whether a tunnel's client can be told to handshake. That takes a /meta/connect on the
// WebSocket, and Faye's client sends the first one of a session over HTTP. If it were moved while that poll is held, it
// could not publish until the poll returns.
func (dr *drain) canAdviseHandshake(t tunnel.Closer) bool {
	return dr.comet.Load.Held.Load() == 0 || !dr.owner.ClientOf(t).MayPoll
}

// tunnelClosePeriod returns the time over which to close n tunnels: at the drain's rate, but within its deadline.
// Tunnels that open after the deadline get a short window.
func (dr *drain) tunnelClosePeriod(n int, now time.Time) time.Duration {
	window := time.Duration(float64(n) / float64(dr.maxRate.Limit()) * float64(time.Second))
	return max(min(window, dr.deadline.Sub(now)), 2*drainTick)
}

// noteTunnelDeparture records that a tunnel is about to be closed, if a handshake is to follow.
func (dr *drain) noteTunnelDeparture(t tunnel.Closer) {
	if client := dr.owner.ClientOf(t); client.HasSession && !client.SharesSession {
		dr.noteDeparture(client.Identity)
	}
}

// releaseRequests are the tunnels that have had a turn in a drain or a rebalancing, and have not ended yet. A comet may put
// a release off, as during a remote call, and serves the client meanwhile. They belong to one goroutine.
type releaseRequests map[tunnel.Closer]*releaseRequest

type releaseRequest struct {
	first, last   time.Time // These are the times at which the comet was asked.
	underWaySince time.Time // From then on, the client counts as under way for showTime.
	ticket        ticket    // Only a rebalancing has one.
}

// moveClient begins to take a tunnel's client off its comet.
func (rs releaseRequests) moveClient(dr *drain, t tunnel.Closer, next ticket) {
	now := time.Now()
	rs[t] = &releaseRequest{first: now, last: now, underWaySince: now, ticket: next}
	dr.noteTunnelDeparture(t)
	requestRelease(t)
}

// releaser is the part of a [tunnel.Tunnel] that asks a comet for a release.
type releaser interface {
	HasBarrier() bool
	RequestRelease()
}

var _ releaser = (*tunnel.Tunnel)(nil)

// requestRelease asks for the end of a tunnel. Only a comet that has accepted the barrier can put that off.
func requestRelease(closer tunnel.Closer) {
	if t, ok := closer.(releaser); ok && t.HasBarrier() {
		t.RequestRelease()
	} else {
		closer.CloseGracefully(tunnel.Draining)
	}
}

// forgetEnded removes the tunnels that have ended.
func (rs releaseRequests) forgetEnded(dr *drain) {
	for t := range rs {
		if !dr.tunnels.Has(t) {
			delete(rs, t)
		}
	}
}

func (r *releaseRequest) isPutOff(t tunnel.Closer) bool {
	return t.GracefulReason() == tunnel.None && time.Since(r.last) >= releaseRetry
}

// repeat asks again for the releases that were put off, each time with a turn. A client that no longer counts as under way also needs
// room, because all would otherwise leave at once when a common obstacle passes, such as a broken link.
func (rs releaseRequests) repeat(dr *drain, s *fleet.Snapshot) {
	now := time.Now()
	hasRoom := dr.hasRoom(s)
	for t, r := range rs {
		needsRoom := now.Sub(r.underWaySince) >= showTime
		if !r.isPutOff(t) || (needsRoom && !hasRoom) {
			continue
		}
		if !dr.takeTurn() {
			return
		}
		if needsRoom {
			r.underWaySince = now
			dr.noteTunnelDeparture(t)
			hasRoom = dr.hasRoom(s)
		}
		r.last = now
		requestRelease(t)
	}
}
