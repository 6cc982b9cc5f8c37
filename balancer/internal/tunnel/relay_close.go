package tunnel

import (
	"time"

	"github.com/halleycomet/halley/internal/net/wsframe"
)

// This file closes tunnels. Unless noted otherwise, a bool result reports whether
// the tunnel is still open.

// applyPendingClose acts on a pending CloseNow or CloseGracefully. A graceful close follows the bytes that are held back.
func (r *relay) applyPendingClose() bool {
	if r.finished || r.finalSent {
		return !r.finished
	}
	if r.held != nil && r.closeReason() == None {
		return r.reviewHeld()
	}
	r.sendDueSignal()
	if r.GracefulReason() != None && r.closeReason() == None {
		r.advanceClose()
	}
	switch {
	case r.closeReason() == None:
		return true
	case r.down.backlog == nil:
		return r.endClientStream()
	case !r.down.backlog.lingering:
		r.down.backlog.lingering = true
		r.setLingerTimeout(clientSide)
	}
	return true
}

// advanceClose advances the graceful close as far as is possible now.
func (r *relay) advanceClose() {
	if !r.closing && r.canAdviseHandshake() && r.reattacher.AwaitsConnect() {
		return
	}
	r.sendCloseToComet()
	// Always forward what the comet has sent so far.
	if r.overdue && !r.down.mayRead && r.down.backlog == nil && r.cometFrames.AtFrameBoundary() && r.driver.isDrained(cometSide) {
		r.completeGracefulClose()
	}
}

// sendCloseToComet sends the comet a close frame on the client's behalf, unless the client is in the middle of a
// message.
func (r *relay) sendCloseToComet() {
	if !r.closing {
		r.closing = true
		r.setAnswerTimeout()
	}
	if r.late != nil || r.cometWillClose || r.cometUnwritable || r.up.atEOF || !r.clientFrames.AtMessageBoundary() || r.cometFrames.Closed() {
		return
	}
	why, order := r.GracefulReason(), ""
	if why == Draining {
		order = r.owner.ReleaseOrder()
	}
	r.cometWillClose = order != ""
	r.setAnswerTimeout()
	if r.cometWillClose {
		r.sendSignal(wsframe.OpPing, order)
		return
	}
	r.late = new(newLateMessages(r.owner))
	r.writeOwnFrame(why.cometCloseFrame())
}

// setAnswerTimeout sets the deadline for the comet to answer, or for the client to finish its message. While
// bytes are buffered for the comet, the write timeout applies instead.
func (r *relay) setAnswerTimeout() {
	switch {
	case r.up.backlog != nil:
	case r.cometWillClose && r.HasBarrier():
		r.driver.setTimeout(cometSide, barrierTime)
	case r.canAdviseHandshake(), r.cometWillClose:
		r.driver.setTimeout(cometSide, handOverTime)
	default:
		r.driver.setTimeout(cometSide, answerTime)
	}
}

// handleCloseReply is called when the comet has answered our close frame with its own.
func (r *relay) handleCloseReply() bool {
	r.down.atEOF = true
	r.completeGracefulClose()
	return r.endClientStream()
}

// completeGracefulClose marks the tunnel as shut, for the reason passed to CloseGracefully.
func (r *relay) completeGracefulClose() { r.reason.CompareAndSwap(uint32(None), r.graceful.Load()) }

// handleEOF is called when one side sends no more.
func (r *relay) handleEOF(d *stream) bool {
	switch {
	case d == &r.up:
		r.isClientGone = true
		r.giveUpOnClient()
		hasCometGotClose := r.clientFrames.Closed() && !r.cometUnwritable // It then does not look at how the connection ends.
		if r.clientUnwritable && !hasCometGotClose && r.mustDenyDelivery(r.isCutOff) {
			r.driver.close(cometSide, true)
			r.closeBoth()
			return false
		}
		return r.halfCloseComet()
	case r.finalSent:
		return r.closeIfBothEnded()
	case r.late != nil, r.cometWillClose:
		r.completeGracefulClose()
	case r.needsNoFinalFrames():
		r.closeBoth()
		return false
	}
	return r.endClientStream()
}

// needsNoFinalFrames reports whether the client has left on its own without a close frame, and awaits none. If a message may
// be undelivered, the final frames are still written, because [StreamEndSize] counts on them.
func (r *relay) needsNoFinalFrames() bool {
	hasLeft := r.up.atEOF && !r.clientFrames.Closed() && r.closeReason() == None && r.GracefulReason() == None
	return hasLeft && r.down.backlog == nil && !r.isWithinCometMessage() && r.cannotLackMessages()
}

// halfCloseComet passes the client's EOF on to the comet and waits for the comet to close.
func (r *relay) halfCloseComet() bool {
	r.driver.closeWrite(cometSide)
	r.setLingerTimeout(cometSide)
	return r.closeIfBothEnded()
}

// refuseLateMessages handles bytes that the client sends after the comet was sent a close frame.
func (r *relay) refuseLateMessages(p []byte) bool {
	r.late.feed(p)
	return !r.late.awaited || !r.late.betweenMessages() || r.endClientStream()
}

// readLateMessages reads what the client has sent so far, and reports whether there is nothing more to wait for.
// The client has until the comet's deadline to finish a partial message.
func (r *relay) readLateMessages() bool {
	if r.late == nil {
		return true
	}
	r.late.awaited = false
	r.up.mayRead = true // the driver may not have reported the data yet
	r.pump(&r.up)
	partial := !r.late.betweenMessages() && r.up.backlog == nil
	r.late.awaited = !r.overdue && !r.cometUnwritable && !r.up.atEOF && (!r.driver.isDrained(clientSide) || partial)
	return !r.late.awaited
}

// endClientStream ends the stream to the client, with a close frame if the stream is at a frame boundary. A
// healthy comet that was not sent a close frame still gets the client's data in flight.
func (r *relay) endClientStream() bool {
	if r.tryDetach(0) {
		return !r.finished
	}
	r.cannotDetach = true
	if !r.openBarrier() {
		return false
	}
	r.dropHeld()
	if !r.readLateMessages() {
		return true
	}
	r.hasNothingToRead = r.confirmDelivery() && r.age()-r.lastMessage > readingTime
	r.finalSent = true
	r.cometHealthy = r.closeReason().isCometHealthy()
	if r.cometHealthy && r.isWithinCometMessage() {
		r.reportCutOff()
	}
	if !r.write(&r.down, r.finalFrames(&r.cometFrames, r.late)) {
		return false
	}
	if !r.cometHealthy || r.down.atEOF {
		r.closeComet()
	}
	if r.down.backlog == nil {
		return r.halfCloseClient()
	}
	r.setLingerTimeout(clientSide)
	return true
}

// closeComet closes the comet's side, and drops what it has not accepted.
func (r *relay) closeComet() {
	hasSentClose := (r.clientFrames.Closed() || r.late != nil) && r.up.backlog == nil && !r.cometUnwritable
	if hasSentClose && r.closeReason().isCometLost() {
		// Without a second close frame, a comet that is only frozen would take the reset for that of a page which was left,
		// and would deliver the waiting publishes after those of the client's next session.
		_, _, _ = r.driver.write(cometSide, wsframe.MaskedClose(wsframe.Restart)) // This fails if the comet is really gone.
	}
	r.driver.close(cometSide, r.closeReason().isCometLost() || r.mustDenyDelivery(r.down.backlog != nil))
	r.cometUnwritable, r.down.atEOF = true, true
	r.up.dropBacklog()
}

// mustDenyDelivery reports whether the comet's connection has to be reset. A comet that moves sessions takes an orderly close
// as proof that all its messages were passed on.
func (r *relay) mustDenyDelivery(hasUndelivered bool) bool {
	return hasUndelivered && r.owner.ReleaseOrder() != ""
}

// halfCloseClient half-closes the client's connection and waits for the client to close.
func (r *relay) halfCloseClient() bool {
	r.driver.closeWrite(clientSide)
	r.setLingerTimeout(clientSide)
	return r.closeIfBothEnded()
}

// closeIfBothEnded ends the tunnel when both sides have ended.
func (r *relay) closeIfBothEnded() bool {
	if r.finalSent && r.down.backlog == nil && r.up.atEOF && r.down.atEOF {
		r.closeBoth()
	}
	return !r.finished
}

// handleWriteError is called when a write fails because the destination of d is gone. A read will notice that too, and what
// that side has sent until then is still forwarded. A page that is left does not wait for replies, so that may be its last publishes.
func (r *relay) handleWriteError(d *stream) bool {
	if d == &r.up {
		r.cometUnwritable = true
		d.dropBacklog()
		return true
	}
	r.isClientGone = true
	r.noteUnwritten()
	// In a graceful close, the comet could take the client's close frame as proof that all its messages have arrived.
	mayForwardRest := !r.closing && !r.finalSent && !r.cometUnwritable && r.held == nil
	if !mayForwardRest {
		r.closeBoth()
		return false
	}
	r.giveUpOnClient()
	r.clientUnwritable, r.cannotDetach = true, true
	d.dropBacklog()
	return true
}

// closeBoth closes both sides and ends the tunnel immediately.
func (r *relay) closeBoth() {
	if r.finished {
		return
	}
	r.finished = true
	r.giveUpOnClient()
	r.dropHeld()
	r.driver.close(clientSide, false)
	r.driver.close(cometSide, r.mustDenyDelivery(r.down.backlog != nil))
	r.down.dropBacklog()
	r.up.dropBacklog()
	r.driver.stop()
}

// setWriteTimeout bounds a write to s. The write is retried after each quarter of the limit, because
// the kernel reports a socket as writable only when there is a lot of room.
func (r *relay) setWriteTimeout(s side) { r.driver.setTimeout(s, r.retryTime()) }

func (r *relay) retryTime() time.Duration { return max(r.writeTimeout/4, 1) }

// setLingerTimeout sets the deadline for s to close.
func (r *relay) setLingerTimeout(s side) { r.driver.setTimeout(s, Linger) }

// handleTimeout is called when the deadline of d's destination has passed.
func (r *relay) handleTimeout(d *stream) bool {
	toClient := d == &r.down
	if d.backlog != nil {
		if !r.flush(d) || d.backlog == nil {
			return !r.finished
		}
		return r.checkProgress(d, toClient)
	}
	switch {
	case toClient && r.finalSent && r.waitsForDelivery():
		r.setLingerTimeout(clientSide)
	case toClient && r.finalSent && !r.up.atEOF: // after the client's EOF, the comet's time is running already
		r.giveUpOnClient()
		r.up.atEOF = true
		if !r.cometHealthy || r.up.backlog != nil {
			r.closeBoth()
			return false
		}
		return r.halfCloseComet()
	case !toClient && r.up.atEOF:
		r.down.atEOF = true
		if r.finalSent {
			return r.closeIfBothEnded()
		}
		return r.endClientStream()
	case !toClient && r.closing && r.waitsForDelivery():
		r.driver.setTimeout(cometSide, answerTime)
	case !toClient && r.closing && !r.finalSent:
		r.overdue = true
		return r.openBarrier() && r.applyPendingClose()
	}
	return true
}

// checkProgress is called periodically while a side does not accept the bytes buffered for it.
func (r *relay) checkProgress(d *stream, toClient bool) bool {
	switch waited := r.driver.now().Sub(d.backlog.lastProgress); {
	case toClient && r.closeReason() != None && r.waitsForDelivery():
		r.setLingerTimeout(clientSide)
		return true
	case toClient && r.closeReason() != None: // the deadline that passed was Linger
		r.closeBoth()
		return false
	case waited < r.writeTimeout:
		r.setWriteTimeout(r.destination(d))
		return true
	case toClient:
		r.reason.CompareAndSwap(uint32(None), uint32(ClientStuck))
		r.giveUpOnClient()
		r.driver.close(clientSide, true)
		r.closeBoth()
		return false
	}
	r.reason.CompareAndSwap(uint32(None), uint32(CometStuck))
	r.cometUnwritable = true
	d.dropBacklog()
	return r.applyPendingClose()
}
