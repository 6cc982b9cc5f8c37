package upstream

import (
	"time"

	"github.com/halleycomet/halley/internal/net/tcpinfo"
)

// The kernel would enlarge a download's receive buffer to many megabytes, which the server fills as soon as the client is behind.
// A near server needs no such buffer to be fast, so its limit can stay for a client that catches up, and for later requests. A distant
// server does need it, and gets no limit.
const (
	// smallBuffer is the largest receive buffer that a program gets if net.core.rmem_max has its traditional value.
	smallBuffer = 416 << 10
	// nearRoundTrip is the longest round trip at which smallBuffer still carries a gigabit a second.
	nearRoundTrip = 2 * time.Millisecond
	// largeBuffer saves a fast download a fifth of its CPU time.
	largeBuffer = 1536 << 10
	// provenLength is more of a response than is relayed for a client that never reads.
	provenLength = 2 * smallBuffer
)

// bufferState says what has been done to a connection's receive buffer.
type bufferState uint8

const (
	// bufferUntouched: the connection has carried no download.
	bufferUntouched bufferState = iota
	// bufferSmall: it has the size smallBuffer.
	bufferSmall
	// bufferFinal: it has the size largeBuffer, or cannot be resized.
	bufferFinal
)

// LimitReceiveBuffer is called for each part of an application's streamed response, with the length up to the end of that part.
func (c *Conn) LimitReceiveBuffer(length int64) {
	switch {
	case c.buffer == bufferUntouched:
		c.buffer = bufferFinal
		if tcpinfo.LimitReceiveBuffer(c.kernelSocket(), smallBuffer, nearRoundTrip) {
			c.buffer = bufferSmall
		}
	case c.buffer == bufferSmall && length > provenLength:
		c.buffer = bufferFinal
		tcpinfo.LimitReceiveBuffer(c.kernelSocket(), largeBuffer, nearRoundTrip)
	}
}
