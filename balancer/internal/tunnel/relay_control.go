package tunnel

import (
	"slices"

	"github.com/halleycomet/halley/internal/net/wsframe"
)

// This file finds the comet's control frames that the balancer acts on: its close frame, and the pings of the barrier.
// Such a frame is held until it is whole. A bool result reports whether the tunnel is still open.

// forwardUntilClose forwards the comet's bytes up to its close frame, except for pings that are meant for the balancer.
func (r *relay) forwardUntilClose(p []byte) bool {
	if r.partialControl != "" {
		p = slices.Concat([]byte(r.partialControl), p)
		r.partialControl = ""
	}
	for passed := 0; ; { // The first bytes of p may be a ping that is passed on.
		mayLeave := r.canSwitchComet()
		continuesMessage := r.isWithinCometMessage()
		n, messages, found := r.cometFrames.FeedUntilControl(p[passed:], r.HasBarrier())
		n += passed
		if r.leavesForCometData(p[:n], mayLeave) {
			return r.redirectClient()
		}
		r.owner.OnCometData()
		r.countMessages(messages)
		r.noteCometBytes(continuesMessage || messages > 0)
		if !r.write(&r.down, p[:n]) {
			return false
		}
		if !found {
			break
		}
		p = p[n:]
		control, size := wsframe.ParseControl(p)
		if size == 0 {
			r.partialControl = string(p)
			break
		}
		switch {
		case control.Op == wsframe.OpClose:
			return r.handleCometClose(p, control.Payload)
		case r.takeCometPing(control.Payload):
			p = p[size:]
			passed = 0
		default:
			passed = r.cometFrames.Next(p)
		}
	}
	r.sendDueSignal()
	if r.late != nil {
		return !r.overdue || r.applyPendingClose()
	}
	return r.GracefulReason() == None || r.applyPendingClose()
}

// leavesForCometData shows the comet's bytes to the reattacher, and reports whether the client leaves instead of getting them.
func (r *relay) leavesForCometData(p []byte, mayLeave bool) bool {
	if r.reattacher == nil {
		return false
	}
	v := r.reattacher.FromComet(p, mayLeave)
	r.asLoopDriver().comet.Spend(v.Work)
	return v.Leaves
}

// handleCometClose handles the comet's close frame at the start of p. Either a graceful close completes, or the client
// goes on with another comet, or the frame is forwarded too.
func (r *relay) handleCometClose(p, payload []byte) bool {
	r.owner.OnCometClose(wsframe.ReasonOf(payload), r.barrier == barrierClosed)
	switch {
	case r.late != nil:
		return r.handleCloseReply()
	case r.tryDetach(wsframe.CodeOf(payload)):
		return !r.finished
	}
	r.cometFrames.Feed(p)
	if wsframe.CodeOf(payload) == wsframe.Restart && r.owner.AwaitsDelivery() {
		p = wsframe.CloseFrame(wsframe.GoingAway) // The WebSocket closes because the balancer stops.
	}
	if !r.write(&r.down, p) || !r.openBarrier() {
		return false
	}
	return r.GracefulReason() == None || r.applyPendingClose()
}
