package balancer

import "github.com/halleycomet/halley/internal/net/tcpinfo"

// These say how much of an application's long response may wait in the kernel for a client that is behind. Without a limit, the kernel
// takes up to 4 MiB. With one, it asks for more when half has left. A lower limit costs more CPU time.
const (
	// handlerUnsent is low, because the handler sees a slow reader's progress only when the kernel asks for more.
	handlerUnsent = 256 << 10
	// unprovenUnsent and the receive buffer towards the server stay below 1 MiB together.
	unprovenUnsent = 512 << 10
	// provenUnsent is for a client that has proved to read.
	provenUnsent = 3 << 20
	// provenLength is more of a response than is relayed for a client that never reads, and has an ordinary receive buffer.
	provenLength = 3 * unprovenUnsent
)

// unsentInHandler returns the limit for a response that has reached this length, or 0 if it needs none.
func unsentInHandler(length int64) int {
	if length > handlerUnsent {
		return handlerUnsent
	}
	return 0
}

// unsentInLoop is unsentInHandler for an event loop, which sees a slow reader's progress under any limit.
func unsentInLoop(length int64) int {
	switch {
	case length > provenLength:
		return provenUnsent
	case length > unprovenUnsent:
		return unprovenUnsent
	}
	return 0
}

// unsentLimit is the limit of a client's socket during one response.
type unsentLimit struct {
	client tcpinfo.Socket
	size   int
}

// set is called before a part is written, with the limit for the length up to the end of that part.
func (u *unsentLimit) set(size int) {
	if size != u.size {
		u.size = size
		tcpinfo.LimitUnsent(u.client, size)
	}
}

// lift is called when the response has ended, because the connection may go on with Bayeux or as a WebSocket.
func (u *unsentLimit) lift() { u.set(0) }
