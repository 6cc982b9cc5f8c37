package tunnel

import (
	"slices"

	"github.com/halleycomet/halley/internal/net/wsframe"
)

// Wait keeps bytes of the client from the comet for a while. The client is not read meanwhile, and the comet's bytes pass as
// usual. The driver calls the methods, which must not block.
type Wait interface {
	// Review decides about the bytes. It is called after [Tunnel.Wake], and may be called at other times. The wait is over unless
	// the ruling is [Stay]. frames are the replies that go with a refusal.
	Review(held []byte, mayLeave bool) (ruling Ruling, frames []byte)
	// Cancel ends the wait, because the tunnel ends.
	Cancel()
}

// Ruling is the decision about bytes that wait.
type Ruling uint8

const (
	// Stay means that the bytes wait on.
	Stay Ruling = iota
	// Pass means that the comet gets them.
	Pass
	// Leave means that the Reattacher takes them and the client to another comet. That is possible only if mayLeave.
	Leave
	// Refuse means that the tunnel ends as [Refused].
	Refuse
)

// heldBytes are the client's bytes during a Wait.
type heldBytes struct {
	Wait
	bytes []byte
}

// Wake has the tunnel's [Wait] reviewed soon. Any goroutine may call it, also from within a method of an [Owner].
func (t *Tunnel) Wake() { t.driver.wakeLater() }

// holdsBack reports whether the owner makes p wait.
func (r *relay) holdsBack(p []byte) bool {
	if len(p) == 0 || r.finalSent || r.cometUnwritable || r.late != nil {
		return false
	}
	r.driver.spend(clientSide, r.owner.WatchClient(p))
	wait := r.owner.Admit(r.Tunnel, p)
	if wait != nil {
		r.held = &heldBytes{Wait: wait, bytes: slices.Clone(p)}
	}
	return wait != nil
}

// reviewHeld acts on the ruling about the bytes that wait. It reports whether the tunnel is still open.
func (r *relay) reviewHeld() bool {
	p := r.held.bytes
	ruling, frames := r.held.Review(p, r.reattacher != nil && r.canSwitchComet())
	if ruling == Stay {
		return true
	}
	r.held = nil
	switch ruling {
	case Leave:
		return r.redirectClient()
	case Refuse:
		return r.refuseClient(frames) && r.pump(&r.up)
	default:
		r.countMessages(r.clientFrames.Feed(p))
		return r.write(&r.up, p) && r.applyPendingClose() && r.pump(&r.up)
	}
}

// refuseClient ends the tunnel after the given replies.
func (r *relay) refuseClient(frames []byte) bool {
	r.cannotDetach = true
	r.reason.CompareAndSwap(uint32(None), uint32(Refused))
	if r.clientFrames.AtFrameBoundary() && r.up.backlog == nil {
		_, _, _ = r.driver.write(cometSide, wsframe.MaskedClose(wsframe.GoingAway)) // This is a courtesy, which the close may cut off.
	}
	r.cometUnwritable = true
	if !r.cometFrames.AtMessageBoundary() || r.cometFrames.Closed() {
		frames = nil
	}
	return r.write(&r.down, frames) && r.applyPendingClose()
}

// dropHeld gives up the bytes that wait, if there are any. The comet must then get none of those that follow.
func (r *relay) dropHeld() {
	if r.held != nil {
		r.held.Cancel()
		r.held = nil
		r.cometUnwritable = true
	}
}
