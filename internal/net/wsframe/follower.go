package wsframe

import (
	"encoding/binary"

	"github.com/halleycomet/halley/internal/net/panicguard"
)

// Follower follows a stream of WebSocket frames (RFC 6455, 5.2) by their headers
// alone, to know where a frame of our own may be put. Payloads are neither kept nor
// understood, so extensions like permessage-deflate do not matter. Each tunnel has two
// followers for its life, so they are small.
type Follower struct {
	kept      [maxHeader]byte // the part of a header that has come, or the number that payloadLeft returns
	headerLen uint8           // bytes of that header; 0: none
	state     streamState
}

// streamState is what is known of the frames that went by.
type streamState uint8

const (
	sawClose  streamState = 1 << iota // a close frame was seen: nothing may follow it
	inMessage                         // a message has begun, and its last frame has not
)

// payloadLeft is how many bytes of the present payload are still to come.
func (f *Follower) payloadLeft() uint64 {
	if f.headerLen > 0 {
		return 0
	}
	return binary.LittleEndian.Uint64(f.kept[:])
}

// Feed takes the next bytes of the stream, and returns how many messages begin in them.
func (f *Follower) Feed(p []byte) (messages int) {
	defer panicguard.Mark()
	for len(p) > 0 {
		n, begins := f.consumeFrame(p)
		if begins {
			messages++
		}
		p = p[n:]
	}
	return messages
}

// Next takes the next bytes of the stream, to the end of the present frame at most, and
// returns how many.
func (f *Follower) Next(p []byte) (n int) {
	defer panicguard.Mark()
	n, _ = f.consumeFrame(p)
	return n
}

// consumeFrame is Next, and tells whether a message begins with the first byte.
func (f *Follower) consumeFrame(p []byte) (n int, begins bool) {
	left := f.payloadLeft()
	if left == 0 {
		head, before := p, int(f.headerLen)
		if before > 0 {
			head = append(f.kept[:before], p[:min(len(p), maxHeader-before)]...)
		}
		size, payload := frameSizes(head)
		begins = before == 0 && len(p) > 0 && (p[0]&opcodeBits == OpText || p[0]&opcodeBits == OpBinary)
		if size == 0 {
			f.headerLen = uint8(copy(f.kept[:], head))
			return len(p), begins
		}
		n, f.headerLen, left = size-before, 0, payload
		f.updateState(head[0])
	}
	payload := min(left, uint64(len(p)-n))
	binary.LittleEndian.PutUint64(f.kept[:], left-payload)
	return n + int(payload), begins
}

// updateState applies the first byte of a frame.
func (f *Follower) updateState(first byte) {
	switch op := first & opcodeBits; {
	case op == OpClose:
		f.state |= sawClose
	case op > OpClose:
	case first&Fin == 0:
		f.state |= inMessage
	default:
		f.state &^= inMessage
	}
}

// FeedUntilControl consumes p up to a close frame, or up to a ping if stopsAtPing is set. It returns the number of bytes
// consumed, how many messages begin in them, and whether it found such a frame.
func (f *Follower) FeedUntilControl(p []byte, stopsAtPing bool) (n, messages int, found bool) {
	defer panicguard.Mark()
	for n < len(p) {
		op := p[n] & opcodeBits
		isWanted := op == OpClose || (stopsAtPing && op == OpPing)
		if isWanted && f.AtFrameBoundary() {
			return n, messages, true
		}
		size, begins := f.consumeFrame(p[n:])
		if begins {
			messages++
		}
		n += size
	}
	return n, messages, false
}

// AtFrameBoundary reports whether the stream is at a frame boundary, where a control frame may be inserted, even
// within a fragmented message.
func (f *Follower) AtFrameBoundary() bool {
	return f.headerLen == 0 && f.payloadLeft() == 0 && !f.Closed()
}

// AtMessageBoundary reports whether the stream is at a message boundary, where a message may be inserted.
func (f *Follower) AtMessageBoundary() bool { return f.AtFrameBoundary() && f.state&inMessage == 0 }

// Closed tells whether a close frame went by.
func (f *Follower) Closed() bool { return f.state&sawClose != 0 }
