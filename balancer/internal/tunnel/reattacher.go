package tunnel

import (
	"time"

	"github.com/halleycomet/halley/balancer/internal/eventloop"
	"github.com/halleycomet/halley/internal/net/wsframe"
)

// Reattacher watches a tunnel's traffic, so that the client can continue with another comet on the same
// WebSocket. The tunnel's loop calls the methods, which must not block. Tunnels carried by goroutines
// do not use a Reattacher.
type Reattacher interface {
	// FromClient receives bytes from the client. The client leaves this tunnel if it belongs to another comet.
	FromClient(p []byte, now time.Time, mayLeave bool) Verdict
	// FromComet receives bytes from the comet. The client leaves this tunnel if they refuse it and another comet would
	// not. They are then dropped.
	FromComet(p []byte, mayLeave bool) Verdict
	// AwaitsConnect reports whether the comet may be keeping messages until the client's next /meta/connect. A drain
	// waits for that connect.
	AwaitsConnect() bool
	// TryDetach reports whether the client can continue after the tunnel ends, and returns the frames to
	// send to the client first. why is None if the comet ended the tunnel. code is the comet's close code,
	// or 0 if there was no close frame. Once TryDetach has returned true, it is not called again, and the reattacher
	// is responsible for any close frame.
	TryDetach(why CloseReason, code wsframe.Code) (last []byte, ok bool)
	// Pong returns the frame that a client that leaves is owed for a ping, if any.
	Pong() []byte
	// TakeClient takes over the connection of a client that continues, and the bytes that were read from it and not given
	// to FromClient. The tunnel then ends.
	TakeClient(client eventloop.Conn, unread []byte)
}

// Verdict is a Reattacher's decision about some bytes.
type Verdict struct {
	Leaves bool // the client leaves this tunnel, which is possible only if mayLeave
	Work   int  // counts against the turn of the socket that the bytes came from

	// Of FromClient only:
	Pass  []byte // to forward to the comet now
	Later []byte // the end of the bytes, which FromClient has not got to and is to be given again
}

// asLoopDriver returns the driver of a relay that has a reattacher.
func (r *relay) asLoopDriver() *loopDriver { return r.driver.(*loopDriver) }

// canAdviseHandshake reports whether the client is asked to leave its session behind, and can be told so on its WebSocket.
func (r *relay) canAdviseHandshake() bool {
	return r.reattacher != nil && r.GracefulReason() == Draining
}

// isClientReadPaused reports whether the client's bytes are left in its socket. They wait there behind bytes that are held back,
// behind the barrier, or for the last message of a draining comet that has been sent a close frame.
func (r *relay) isClientReadPaused() bool {
	awaitsLastMessage := r.late != nil && !r.cannotDetach && r.canAdviseHandshake()
	return r.held != nil || r.barrier == barrierClosed || awaitsLastMessage
}

// forwardFromClient forwards bytes from the client, through the reattacher if there is one.
func (r *relay) forwardFromClient(p []byte) bool {
	if r.reattacher != nil {
		client := &r.asLoopDriver().client
		n := r.bytesBeforeSignal(p)
		client.PushBack(p[n:])
		v := r.reattacher.FromClient(p[:n], r.driver.now(), r.canSwitchComet())
		client.Spend(v.Work)
		client.PushBack(v.Later)
		p = v.Pass
		if v.Leaves {
			return r.redirectClient()
		}
	}
	isOpen := len(p) == 0 || r.holdsBack(p) || r.forward(&r.up, p)
	if isOpen {
		r.sendDueSignal()
	}
	return isOpen
}

// canSwitchComet reports whether another comet could take over the stream to the client now.
func (r *relay) canSwitchComet() bool {
	return !r.cannotDetach && !r.up.atEOF && r.cometFrames.AtMessageBoundary()
}

// redirectClient takes the client from a comet at which it has no session.
func (r *relay) redirectClient() bool {
	if r.late == nil {
		_, _, _ = r.driver.write(cometSide, wsframe.MaskedClose(wsframe.GoingAway)) // no need to wait for the comet's answer
	}
	return r.startDetach(nil)
}

// tryDetach lets the client continue without this comet, and reports whether that was possible.
func (r *relay) tryDetach(code wsframe.Code) bool {
	if r.reattacher == nil || r.finalSent || r.clientFrames.Closed() || !r.canSwitchComet() {
		return false
	}
	why := r.closeReason()
	if why == None {
		why = r.GracefulReason()
	}
	last, ok := r.reattacher.TryDetach(why, code)
	if ok {
		r.startDetach(last)
	}
	return ok
}

// startDetach closes the comet's side, and releases the client once all its data is written.
func (r *relay) startDetach(last []byte) bool {
	r.finalSent, r.detaching = true, true
	r.closeComet()
	if !r.write(&r.down, append(r.reattacher.Pong(), last...)) {
		return false
	}
	if r.down.backlog != nil {
		r.setLingerTimeout(clientSide)
		return true
	}
	return r.releaseClient()
}

// releaseClient hands the client to the reattacher, after all its data is written.
func (r *relay) releaseClient() bool {
	socket := &r.asLoopDriver().client
	unread := socket.TakeBack()
	if client := socket.ReleaseBare(); client != nil {
		r.reattacher.TakeClient(client, unread)
	}
	r.closeBoth()
	return false
}
