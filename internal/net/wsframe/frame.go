// Package wsframe reads and writes the frames of WebSockets (RFC 6455), and the messages
// that are compressed in them (RFC 7692). A stream can also be followed without reading
// what is in its frames.
//
// WebSocket frames (RFC 6455, section 5.2) are written by this package itself: one encoding serves all
// subscribers, many frames go out in one write, and the byte count of a failed write shows which frames
// were not sent. Server frames are never masked, and this package does not fragment them.
package wsframe

import (
	"bytes"
	"encoding/binary"
	"math/bits"

	"github.com/klauspost/compress/flate"
)

// The first byte of a frame holds an opcode and some of these bits (RFC 6455, 5.2).
const (
	OpContinuation = 0x0
	OpText         = 0x1
	OpBinary       = 0x2
	OpClose        = 0x8
	OpPing         = 0x9
	OpPong         = 0xA

	Fin        = 0x80 // the last frame of its message
	Compressed = 0x40 // RSV1: the message is compressed (RFC 7692)

	opcodeBits = 0x0f
	rsvBits    = 0x70
)

const (
	// MaxControl is the largest payload of a control frame.
	MaxControl = 125

	maxHeader = 2 + 8 + 4
	maskBit   = 0x80 // of the second byte
)

// Header is the header of a frame.
type Header struct {
	First byte   // opcode, Fin and Compressed
	Mask  uint32 // little-endian; 0 leaves the payload as it is
	Size  uint64 // of the payload
}

// Op is the opcode.
func (h Header) Op() byte { return h.First & opcodeBits }

// ParseHeader reads the header that p begins with and returns its size, which is 0 when p
// holds only a part of it.
func ParseHeader(p []byte) (h Header, size int) {
	size, payload := frameSizes(p)
	if size == 0 {
		return Header{}, 0
	}
	h.First, h.Size = p[0], payload
	if p[1]&maskBit != 0 {
		h.Mask = binary.LittleEndian.Uint32(p[size-4:])
	}
	return h, size
}

// ParseControl reads the server's control frame that p begins with and returns its size, which is 0 when p holds only a
// part of it. Of a frame that is masked or too long, it reads only the first two bytes, so that nobody waits for the rest.
func ParseControl(p []byte) (m Message, size int) {
	const header = 2
	if len(p) < header {
		return Message{}, 0
	}
	size = header
	if p[1] <= MaxControl {
		size += int(p[1])
	}
	if len(p) < size {
		return Message{}, 0
	}
	return Message{Op: p[0] & opcodeBits, Payload: p[header:size]}, size
}

// frameSizes returns the header and payload sizes of the frame at the start of p, or zeros if the header is
// incomplete.
func frameSizes(p []byte) (header int, payload uint64) {
	if len(p) < 2 {
		return 0, 0
	}
	header, payload = 2+int(p[1]>>7)*4, uint64(p[1]&^maskBit)
	switch {
	case payload == 126 && len(p) >= 4:
		header, payload = header+2, uint64(binary.BigEndian.Uint16(p[2:]))
	case payload == 127 && len(p) >= 10:
		header, payload = header+8, binary.BigEndian.Uint64(p[2:])
	case payload >= 126:
		return 0, 0
	}
	if len(p) < header {
		return 0, 0
	}
	return header, payload
}

// applyMask masks a piece of a payload, or undoes that; before is how much of the payload
// came before the piece.
func applyMask(p []byte, mask uint32, before int) {
	if mask == 0 {
		return
	}
	mask = bits.RotateLeft32(mask, -8*(before&3))
	eight := uint64(mask)<<32 | uint64(mask)
	for len(p) >= 8 {
		binary.LittleEndian.PutUint64(p, binary.LittleEndian.Uint64(p)^eight)
		p = p[8:]
	}
	for i := range p {
		p[i] ^= byte(eight)
		eight >>= 8
	}
}

// AppendFrame appends a frame as a server sends it. first is an opcode with [Fin] and
// [Compressed] where they apply.
func AppendFrame(dst []byte, first byte, payload []byte) []byte {
	return append(appendHeader(dst, first, 0, len(payload)), payload...)
}

// AppendMasked appends a frame as a client sends it.
func AppendMasked(dst []byte, first byte, mask uint32, payload []byte) []byte {
	dst = binary.LittleEndian.AppendUint32(appendHeader(dst, first, maskBit, len(payload)), mask)
	dst = append(dst, payload...)
	applyMask(dst[len(dst)-len(payload):], mask, 0)
	return dst
}

func appendHeader(dst []byte, first, masked byte, n int) []byte {
	switch {
	case n < 126:
		return append(dst, first, masked|byte(n))
	case n <= 0xffff:
		return binary.BigEndian.AppendUint16(append(dst, first, masked|126), uint16(n))
	default:
		return binary.BigEndian.AppendUint64(append(dst, first, masked|127), uint64(n))
	}
}

// BeginText returns the header of an uncompressed text frame, with room for the n bytes that the caller appends.
func BeginText(n int) []byte { return appendHeader(make([]byte, 0, n+10), Fin|OpText, 0, n) }

// TextFrame frames one text message, compressed by itself (no context is kept
// between messages) when deflate is set.
func TextFrame(deflate bool, payload []byte) []byte {
	first := byte(Fin | OpText)
	if deflate {
		var z bytes.Buffer
		// Only the writer can fail, and a bytes.Buffer never does.
		_ = flate.StatelessDeflate(&z, payload, false, nil)
		payload = bytes.TrimSuffix(z.Bytes(), []byte{0, 0, 0xff, 0xff})
		first |= Compressed
	}
	return AppendFrame(make([]byte, 0, len(payload)+10), first, payload)
}
