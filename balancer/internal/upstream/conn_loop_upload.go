package upstream

import (
	"errors"
	"net/http"
	"syscall"
)

// This file has what an event loop does differently because a server may answer before it has read a long request.

// uploadKind says what becomes of the connection of an upload that an event loop has collected.
type uploadKind uint8

const (
	noUpload uploadKind = iota
	// commonUpload: it is reused like any other.
	commonUpload
	// rareUpload: it was made for this upload, and is closed in order.
	rareUpload
	// refusedUpload: it is closed, or reset if ports are scarce.
	refusedUpload
)

func uploadKindOf(terms *Request) uploadKind {
	switch {
	case !terms.IsUpload:
		return noUpload
	case terms.NeedsNewConn:
		return rareUpload
	}
	return commonUpload
}

// noteUploadStatus decides whether an upload's connection may be reused. A faulty server that has not read the body takes it for a
// further request, whose answer would go to the next client.
func (c *Conn) noteUploadStatus(status int) {
	if c.upload == commonUpload && status >= http.StatusBadRequest {
		c.upload = refusedUpload
	}
	c.spoiled = c.spoiled || c.upload == rareUpload || c.upload == refusedUpload
}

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
