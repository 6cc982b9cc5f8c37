// Package tunnel forwards WebSocket bytes unchanged between a client and a comet. It closes tunnels
// gracefully: with a close frame if the stream is at a frame boundary, and after the comet's last
// message if time allows. A client that has left without a close frame, and lacks no message, gets none.
//
// The protocol is one state machine without I/O of its own (see relay). It is driven by an event loop, which serves many
// tunnels without goroutines, or, where there is none, by two goroutines for each tunnel. An idle tunnel holds no buffer.
package tunnel

import (
	"strconv"
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/internal/net/panicguard"
	"github.com/halleycomet/halley/internal/net/tcpinfo"
	"github.com/halleycomet/halley/internal/net/wsframe"
)

// Linger is how long one side of a tunnel has to close after the other has closed. Closing without
// waiting causes a reset if data is still in flight, and a reset discards data sent before it.
const Linger = time.Second

// answerTime is how long a comet has to answer a close frame. It is also how long a client has to
// finish a partly sent message, which holds up that close frame.
const answerTime = time.Second

// handOverTime replaces answerTime when the client is to get its last messages and move. An overloaded comet needs
// longer, and the client's own messages can wait that long for their replies.
const handOverTime = 5 * time.Second

// Tunnel forwards the bytes of one WebSocket unchanged, in both directions.
type Tunnel struct {
	// Fixed before the tunnel is shared.
	opened       time.Time
	writeTimeout time.Duration // how long a write to either side may make no progress
	owner        Owner
	barrierKey   string // see Sides
	release      func() // releases the comet connection; called before Owner.OnEnd

	driver  driver       // fixed once started is set
	in, out int64        // bytes from and to the client; owned by the driver
	tail    tcpinfo.Tail // what the client was sent after the last message other than a reply; owned by the driver

	// Safe for any goroutine.
	reason   atomic.Uint32 // the CloseReason passed to CloseNow; None until then
	graceful atomic.Uint32 // the CloseReason passed to CloseGracefully
	started  atomic.Bool
	// isRequestDue is set from RequestRelease until the request is sent.
	isRequestDue atomic.Bool
}

// Owner receives the events of a tunnel that it opened. The driver calls its methods, which must not
// block.
type Owner interface {
	// Admit is called before bytes of the client go to the comet. It returns nil unless they have to wait.
	Admit(t *Tunnel, p []byte) Wait
	// WatchClient is shown the same bytes as Admit. It returns the work of reading them, as in [Verdict].
	WatchClient(p []byte) (work int)
	// WatchComet is the same for the bytes of the comet.
	WatchComet(p []byte) (work int)
	// SawOnlyReplies reports whether the comet's bytes that the owner or its Reattacher was last shown hold nothing but
	// replies. Their loss does not cut the client off, because it notices that by itself.
	SawOnlyReplies() bool
	// CountMessages records messages forwarded in either direction.
	CountMessages(messages int)
	// OnCometData is called when something has come from the comet.
	OnCometData()
	// Refuse returns the answer to a client's text message that no comet will get, because the tunnel is
	// closing. Nil means no answer other than the close. Refuse must not retain message, nor take a lock.
	Refuse(message []byte) (answer []byte)
	// ReleaseOrder returns the text with which a draining comet is told to release the session, or nothing if it cannot.
	ReleaseOrder() string
	// OnCometClose is called with the reason in the comet's close frame. isAtBarrier says that the comet has been sent
	// the answer to its barrier, and nothing since.
	OnCometClose(reason []byte, isAtBarrier bool)
	// AwaitsDelivery reports whether a close waits beyond its usual time limits, for the comet's last message and for the
	// client to close too. It is asked again whenever such a limit passes.
	AwaitsDelivery() bool
	// OnCutOff is called at most once, when messages of the comet are dropped or remain undelivered.
	OnCutOff()
	// OnPanic is called when a parser of the tunnel has panicked, or Refuse. The tunnel then ends.
	OnPanic(p *panicguard.Panic)
	// OnEnd is called once, when both directions have ended. why is the reason the tunnel was shut, or
	// None if the client and the comet closed it themselves.
	OnEnd(t *Tunnel, why CloseReason)
}

// setDriver sets the driver, which must check t.reason and t.graceful afterwards.
func (t *Tunnel) setDriver(d driver) {
	t.driver = d
	t.started.Store(true)
}

// CloseNow ends the tunnel, with a close frame if the stream is at a frame boundary. It does not block.
func (t *Tunnel) CloseNow(why CloseReason) {
	if t.reason.CompareAndSwap(uint32(None), uint32(why)) && t.started.Load() {
		t.driver.wake()
	}
}

// closeReason tells whether CloseNow was called, and why.
func (t *Tunnel) closeReason() CloseReason { return CloseReason(t.reason.Load()) }

// CloseGracefully closes the tunnel gracefully, losing nothing that the comet has sent. It does not block.
//
// Between two client messages, the comet is sent a close frame on the client's behalf, and nothing
// after that. The comet's frames are forwarded until its own close frame arrives, which the client gets
// with the code for why. If the comet does not answer within answerTime, the tunnel ends between two of
// the comet's frames, as soon as nothing is left to forward. Messages that the client sends meanwhile
// are refused (see lateMessages). No time limit applies while [Owner.AwaitsDelivery] is true.
//
// If the owner has a ReleaseOrder, a draining comet gets that in a ping instead, and closes the WebSocket itself. It must see
// all that the client sends until then.
func (t *Tunnel) CloseGracefully(why CloseReason) {
	if t.graceful.CompareAndSwap(uint32(None), uint32(why)) && t.closeReason() == None && t.started.Load() {
		t.driver.wake()
	}
}

// GracefulReason tells whether CloseGracefully was called, and why.
func (t *Tunnel) GracefulReason() CloseReason { return CloseReason(t.graceful.Load()) }

// Opened is when the tunnel was opened.
func (t *Tunnel) Opened() time.Time { return t.opened }

// Owner returns the owner that was passed to Open.
func (t *Tunnel) Owner() Owner { return t.owner }

// countMessages reports forwarded messages to the owner.
func (t *Tunnel) countMessages(messages int) {
	if messages > 0 {
		t.owner.CountMessages(messages)
	}
}

// BytesForwarded returns the number of bytes from and to the client. Call it only after the tunnel has ended.
func (t *Tunnel) BytesForwarded() (in, out int64) { return t.in, t.out }

// reportEnd is called by the driver when both directions have ended.
func (t *Tunnel) reportEnd() {
	t.release()
	t.owner.OnEnd(t, t.closeReason())
}

// CloseReason is why the balancer ended a tunnel.
type CloseReason uint8

const (
	// None: the balancer did not end the tunnel; the client and the comet closed it themselves.
	None CloseReason = iota
	// Stopping: the balancer stops.
	Stopping
	// Draining: the comet drains, or was taken off the list.
	Draining
	// CometDown: the comet is down, or gone.
	CometDown
	// ClientStuck: the client accepted no data within the write timeout.
	ClientStuck
	// CometStuck: the comet accepted no data within the write timeout.
	CometStuck
	// Refused: a [Wait] has ended in a refusal.
	Refused

	numCloseReasons = int(Refused) + 1
)

// String is the metric label.
func (r CloseReason) String() string {
	switch r {
	case None:
		return "none"
	case Stopping:
		return "stopping"
	case Draining:
		return "draining"
	case CometDown:
		return "comet_down"
	case ClientStuck:
		return "client_stuck"
	case CometStuck:
		return "comet_stuck"
	case Refused:
		return "refused"
	}
	return "End(" + strconv.Itoa(int(r)) + ")"
}

// closeCode returns the close code for the client, if a close frame can be sent. A comet that left without a
// close frame is treated as down.
func (r CloseReason) closeCode() wsframe.Code {
	switch r {
	case Stopping:
		return wsframe.GoingAway
	case Refused:
		return wsframe.TryLater
	default:
		return wsframe.Restart
	}
}

// cometCloseFrame returns the close frame for the comet. The client of a draining comet does not come back to its
// session, even if its WebSocket is closed, so the comet is asked for what is queued.
func (r CloseReason) cometCloseFrame() []byte {
	if r == Draining {
		return wsframe.MaskedDismissal()
	}
	return wsframe.MaskedBalancerStop()
}

// isCometLost reports whether the comet is presumed dead. Its connection is then reset to withdraw unread
// data: the comet may only be paused, while its clients are told that it is gone.
func (r CloseReason) isCometLost() bool { return r == CometDown || r == CometStuck }

// isCometHealthy reports whether the comet is healthy, and so should still get the client's data.
func (r CloseReason) isCometHealthy() bool { return r == Stopping || r == Draining }
