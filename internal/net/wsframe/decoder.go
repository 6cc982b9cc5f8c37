package wsframe

import (
	"errors"
	"math"
	"math/rand/v2"
)

// Decoder assembles messages and control frames from a WebSocket peer's bytes, however they are split
// (RFC 6455, section 5). It buffers only incomplete frames and messages, and only the bytes received, not
// the announced length. It belongs to the reading goroutine.
type Decoder struct {
	Limit   int  // maximum payload of a message, in bytes, before decompression
	Deflate bool // permessage-deflate was negotiated; fixed after construction
	Server  bool // decode a server's frames, which are unmasked; fixed as well
	Skip    bool // a message over the limit is skipped instead of being an error; fixed as well

	part *partialInput // the incomplete frame or message, or nil
}

// partialInput is a decoder's state for an incomplete frame or message.
type partialInput struct {
	header    [maxHeader]byte
	headerLen int // bytes of the header

	frame     Header // while inPayload is true
	inPayload bool   // the header is complete, but the payload is not
	remaining uint64 // bytes of the payload that have not come

	control []byte // payload of a control frame

	// the message being assembled
	begun    bool
	op       byte
	deflated bool
	skipped  bool // it is over the limit
	payload  []byte
}

// frame is a frame that the decoder reads.
type frame struct {
	Header
	payload []byte
	whole   bool // all of it has come
}

// Message is a whole message (text or binary) or a control frame (close, ping, pong). Its payload is valid
// until the next call to the decoder, and no longer than the input slice.
type Message struct {
	Op       byte // 0: nothing whole yet
	Deflated bool
	Skipped  bool // it was over the limit, and has no payload here
	Payload  []byte
}

// Masked is the message as a client sends it, in one frame.
func Masked(m Message) []byte {
	first := Fin | m.Op
	if m.Deflated {
		first |= Compressed
	}
	return AppendMasked(nil, first, rand.Uint32(), m.Payload)
}

var (
	// ErrProtocol means that the input is not valid WebSocket frames.
	ErrProtocol = errors.New("invalid WebSocket frame")
	// ErrTooLarge is for a message over the limit.
	ErrTooLarge = errors.New("message too large")
)

// Next reads from p up to the end of the first message or control frame, and returns that and what is left
// of p. It modifies p. After an error nothing more can be read.
func (d *Decoder) Next(p []byte) (got Message, rest []byte, err error) {
	for len(p) > 0 {
		f, n, err := d.readFrame(p)
		p = p[n:]
		if err != nil || !f.whole { // if it is not whole, p is used up
			return Message{}, p, err
		}
		if got, whole, err := d.addFrame(f); whole || err != nil {
			return got, p, err
		}
	}
	return Message{}, p, nil
}

// Reset discards any partial message.
func (d *Decoder) Reset() { d.part = nil }

// AtMessageBoundary reports whether no frame or message is partially received.
func (d *Decoder) AtMessageBoundary() bool { return d.part == nil }

// Buffered returns how many bytes of an incomplete message the decoder holds.
func (d *Decoder) Buffered() int {
	if d.part == nil {
		return 0
	}
	return len(d.part.payload)
}

// Missing returns how many bytes the payload of a partially received frame still lacks. It is 0 until the
// frame's header is complete.
func (d *Decoder) Missing() int {
	if d.part == nil {
		return 0
	}
	return int(min(d.part.remaining, math.MaxInt))
}

// readFrame reads a frame, or as much of it as p holds, and returns the number of bytes consumed. If the
// payload arrived in one piece, f.payload points into p. Otherwise a control frame's payload is returned
// from a buffer, and a data frame's payload is appended to part.payload.
func (d *Decoder) readFrame(p []byte) (f frame, n int, err error) {
	pt := d.part
	if pt == nil || !pt.inPayload {
		h, size, err := d.readHeader(p)
		if size == 0 || err != nil {
			return frame{}, len(p), err
		}
		n = size
		if h.Size <= uint64(len(p)-n) {
			payload := p[n : n+int(h.Size)]
			applyMask(payload, h.Mask, 0)
			return frame{h, payload, true}, n + len(payload), nil
		}
		pt = d.ensurePart()
		pt.frame, pt.inPayload, pt.remaining = h, true, h.Size
	}
	chunk := p[n:][:min(uint64(len(p)-n), pt.remaining)]
	applyMask(chunk, pt.frame.Mask, int((pt.frame.Size-pt.remaining)%4))
	pt.remaining -= uint64(len(chunk))
	n += len(chunk)
	switch {
	case pt.frame.Op() >= OpClose:
		pt.control = append(pt.control, chunk...)
	case !pt.skipped:
		pt.payload = append(pt.payload, chunk...)
	}
	if pt.remaining > 0 {
		return frame{}, n, nil
	}
	pt.inPayload = false
	f = frame{pt.frame, pt.control, true}
	pt.control = nil
	return f, n, nil
}

// readHeader reads a frame header, which may have begun in an earlier call. n is the number of header bytes in
// p, or 0 if the header is still incomplete.
func (d *Decoder) readHeader(p []byte) (h Header, n int, err error) {
	head, before := p, 0
	if d.part != nil && d.part.headerLen > 0 {
		before = d.part.headerLen
		d.part.keepHeader(p)
		head = d.part.header[:d.part.headerLen]
	}
	if len(head) >= 2 {
		if err := d.checkFrameStart(head[0], head[1]); err != nil {
			return Header{}, 0, err
		}
	}
	h, size := ParseHeader(head)
	if size == 0 {
		if before == 0 {
			d.ensurePart().keepHeader(p)
		}
		return Header{}, 0, nil
	}
	have := 0
	if d.part != nil {
		d.part.headerLen, have = 0, len(d.part.payload)
	}
	if h.Op() < OpClose && h.Size > uint64(max(d.Limit-have, 0)) {
		if !d.Skip || h.Size > math.MaxInt64 {
			return Header{}, 0, ErrTooLarge
		}
		pt := d.ensurePart()
		pt.skipped, pt.payload = true, nil
	}
	return h, size - before, nil
}

// ensurePart returns d.part, allocating it if needed.
func (d *Decoder) ensurePart() *partialInput {
	if d.part == nil {
		d.part = new(partialInput)
	}
	return d.part
}

// keepHeader keeps as much of p as may belong to a header.
func (pt *partialInput) keepHeader(p []byte) {
	pt.headerLen += copy(pt.header[pt.headerLen:], p)
}

// checkFrameStart validates the first two bytes of a frame as soon as they have arrived.
func (d *Decoder) checkFrameStart(first, second byte) error {
	begun := d.part != nil && d.part.begun
	fin, compressed, size := first&Fin != 0, first&Compressed != 0, second&^maskBit
	bad := first&rsvBits&^Compressed != 0 || (second&maskBit == 0) != d.Server
	switch first & opcodeBits {
	case OpText, OpBinary:
		bad = bad || begun || (compressed && !d.Deflate)
	case OpContinuation:
		bad = bad || !begun || compressed
	case OpClose, OpPing, OpPong:
		bad = bad || compressed || !fin || size > MaxControl
	default:
		bad = true
	}
	if bad {
		return ErrProtocol
	}
	return nil
}

// addFrame adds a complete frame to its message.
func (d *Decoder) addFrame(f frame) (got Message, whole bool, err error) {
	op, compressed, fin := f.Op(), f.First&Compressed != 0, f.First&Fin != 0
	if op >= OpClose {
		if d.part != nil && !d.part.begun {
			d.part = nil
		}
		if op == OpClose && !validClose(f.payload) {
			return Message{}, false, ErrProtocol
		}
		return Message{Op: op, Payload: f.payload}, true, nil
	}
	pt := d.part
	if pt == nil && fin { // the whole message is in the input slice
		return Message{Op: op, Deflated: compressed, Payload: f.payload}, true, nil
	}
	pt = d.ensurePart()
	if !pt.skipped {
		pt.payload = append(pt.payload, f.payload...)
	}
	if op != OpContinuation {
		pt.begun, pt.op, pt.deflated = true, op, compressed
	}
	if !fin {
		return Message{}, false, nil
	}
	d.part = nil
	return Message{Op: pt.op, Deflated: pt.deflated, Skipped: pt.skipped, Payload: pt.payload}, true, nil
}
