package comet

import (
	"time"

	"github.com/halleycomet/halley/internal/net/netpoll"
	"github.com/halleycomet/halley/internal/net/wsframe"
)

// A balancer resets its connections to a comet that it has given up. If that comet was only frozen, it must drop the
// publishes on them, which would otherwise arrive after those of their clients' next sessions.
//
// A reset also follows when a client closes its WebSocket without reading the last replies, as a page does that is left.
// That client's input ends with its close frame, and its publishes count. If a balancer gives a comet up after it has
// passed on a close frame, it adds a second one, so that the input does not end with the first.

// resetInterval is how long a connection that was found intact is not checked again. The process may freeze at any
// point, even between two messages of one request, and a balancer takes longer than this to give it up.
const resetInterval = 100 * time.Millisecond

// inputEnding is how the input of a WebSocket ends.
type inputEnding uint8

const (
	endingUnknown inputEnding = iota
	endingInOrder             // with its first close frame
	endingAbrupt
)

// isWithdrawn reports whether the exchange's publishes have been given up.
func (x *exchange) isWithdrawn() bool {
	return x.wasReset() && (x.sock == nil || !x.sock.hasClientLeftInOrder())
}

// wasReset reports whether the other side has reset the exchange's connection.
func (x *exchange) wasReset() bool {
	if x.conn == nil {
		return false
	}
	intact := &x.resetCheckedAt
	if x.sock != nil && !x.sock.HungUp() {
		intact = &x.sock.resetCheckedAt // saves a system call for most frames of a busy socket
	}
	if time.Since(*intact) < resetInterval {
		return false
	}
	now := time.Now()
	if netpoll.WasReset(x.conn) {
		return true
	}
	*intact = now
	return false
}

// hasClientLeftInOrder reports whether the input of a connection that was reset ends with the client's close frame.
// That does not count once the comet has closed the socket, as it does when the session continues on another one.
func (k *socket) hasClientLeftInOrder() bool {
	if k.HasCloseFrame() {
		return false
	}
	if k.ending == endingUnknown {
		k.rest = k.ReadAhead(k.rest)
		k.ending = endingOf(k.rest)
	}
	return k.ending == endingInOrder
}

// endingOf takes all remaining input, from the start of a frame.
func endingOf(input []byte) inputEnding {
	var frames wsframe.Follower
	for len(input) > 0 && !frames.Closed() {
		input = input[frames.Next(input):]
	}
	if frames.Closed() && len(input) == 0 {
		return endingInOrder
	}
	return endingAbrupt
}
