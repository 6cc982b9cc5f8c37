package tunnel

import (
	"time"

	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/web/movewire"
)

// This file is the balancer's part in the barrier, which divides a client's messages between the comet that releases its
// session and the next one. Package movewire describes the frames.

// barrierTime replaces handOverTime for a comet that has accepted the barrier. It exceeds the comet's own limits for
// finishing the client's requests and for closing, so that the comet decides what becomes of the session.
const barrierTime = 25 * time.Second

// barrierState says whether the client's messages go to the comet.
type barrierState uint8

const (
	// barrierOpen means that they do.
	barrierOpen barrierState = iota
	// barrierDue means that the comet has asked for the barrier, and gets the rest of the present message.
	barrierDue
	// barrierClosed means that the comet has been told that no message follows. The tunnel reads no more, so they wait in the client's socket.
	barrierClosed
)

// HasBarrier reports whether the comet has accepted the barrier, and thus understands [Tunnel.RequestRelease].
func (t *Tunnel) HasBarrier() bool { return t.barrierKey != "" }

// RequestRelease asks the comet to release the session. If the comet does so, or says that it never will, the tunnel
// closes gracefully as [Draining]. Otherwise nothing changes, and the request may be repeated. It does not block.
func (t *Tunnel) RequestRelease() {
	t.isRequestDue.Store(t.HasBarrier())
	if t.started.Load() {
		t.driver.wake()
	}
}

// takeCometPing reports whether a ping of the comet is meant for the balancer, and notes what it says.
func (r *relay) takeCometPing(text []byte) bool {
	asksForBarrier := string(text) == movewire.BarrierPing
	if !asksForBarrier && string(text) != movewire.UnmovablePing {
		return false
	}
	if r.hasRequested {
		r.graceful.CompareAndSwap(uint32(None), uint32(Draining))
	}
	if asksForBarrier && r.late == nil && !r.up.atEOF {
		r.barrier = barrierDue
		r.closing = true
		r.cometWillClose = true
		r.overdue = false
		r.setAnswerTimeout()
	}
	return true
}

// hasDueSignal reports whether a frame of the balancer's own waits for the end of the client's present message.
func (r *relay) hasDueSignal() bool { return r.barrier == barrierDue || r.isRequestDue.Load() }

// sendDueSignal sends the answer to the barrier or the request for a release, if the client is between two messages.
func (r *relay) sendDueSignal() {
	if !r.hasDueSignal() || r.held != nil || !r.clientFrames.AtMessageBoundary() {
		return
	}
	r.isRequestDue.Store(false)
	switch {
	case r.cometUnwritable || r.up.atEOF || r.cometFrames.Closed():
		r.barrier = barrierOpen
	case r.barrier == barrierDue:
		r.barrier = barrierClosed
		if r.reattacher == nil || r.cannotDetach {
			r.barrier = barrierOpen // No other comet will get the messages, so this one must see a subscribe among them.
		}
		r.sendSignal(wsframe.OpPong, movewire.BarrierPong(r.barrierKey))
	case !r.closing:
		r.hasRequested = true
		r.sendSignal(wsframe.OpPing, movewire.ReleaseRequest(r.barrierKey))
	}
}

// sendSignal sends the comet a control frame of the balancer's own.
func (r *relay) sendSignal(op byte, text string) {
	r.writeOwnFrame(wsframe.Masked(wsframe.Message{Op: op, Payload: []byte(text)}))
}

// writeOwnFrame sends the comet a frame that does not count among the client's bytes.
func (r *relay) writeOwnFrame(frame []byte) {
	r.in -= int64(len(frame))
	r.write(&r.up, frame) // If the comet is gone, a read will notice.
}

// bytesBeforeSignal returns how much of the client's bytes p may be forwarded before a signal that is due. The reads of a
// busy client may never end with a message by themselves.
func (r *relay) bytesBeforeSignal(p []byte) int {
	frames := r.clientFrames
	if !r.hasDueSignal() || frames.AtMessageBoundary() {
		return len(p)
	}
	n := 0
	for n < len(p) && !frames.AtMessageBoundary() {
		n += frames.Next(p[n:])
	}
	return n
}

// openBarrier forwards the client's messages again, because they will reach no other comet. The comet then ends the
// session if a subscribe is among them. openBarrier reports whether the tunnel is still open.
func (r *relay) openBarrier() bool {
	wasClosed := r.barrier == barrierClosed
	r.barrier = barrierOpen
	return !wasClosed || r.pump(&r.up)
}
