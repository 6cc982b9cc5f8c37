package upstream

import (
	"errors"
	"syscall"
)

// This file has what an event loop does differently because a server may answer before it has read a long request.

// continueRequest writes more of the request. An early answer is read only afterwards, so that a server which has confirmed an upload
// gets all of it. A refusal is read at once.
func (c *Conn) continueRequest() {
	c.writeRequest(c.buf)
	switch {
	case c.Client == nil: // The write has ended the request.
	case c.State == ConnWaiting, c.State == ConnSending && (c.PeerClosed || c.isRefused()):
		c.readAnswer()
	}
}

// isRefused reports whether an answer has begun with a status of 400 or more.
func (c *Conn) isRefused() bool {
	const at = len("HTTP/1.1 ")
	begun, err := c.Sock.Peek(at + 1)
	c.sawReset = c.sawReset || errors.Is(err, syscall.ECONNRESET) // The kernel reports that only once.
	return len(begun) > at && begun[at] >= '4'
}
