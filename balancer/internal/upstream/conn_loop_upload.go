package upstream

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"syscall"
	"time"

	"github.com/halleycomet/halley/balancer/internal/chunk"
)

// An event loop writes the body of an upload after its head, from the Receiver's own buffer. If the server responds before it has the
// whole body, a goroutine takes over, because it can read and write at the same time.

// Uploader is a Receiver whose request is an upload.
type Uploader interface {
	// UploadBody returns the whole body, which stays valid until the Receiver is told the result.
	UploadBody() []byte
}

// startRequest begins to write a request on an open connection.
func (c *Conn) startRequest(request []byte) {
	isUpload := c.body != noUpload
	c.beginRequest()
	if isUpload {
		request = c.beginUpload(request)
	}
	c.writeRequest(request)
}

// endWrite is called when all of a head or a body has been written.
func (c *Conn) endWrite() {
	c.buf, c.State = nil, ConnWaiting
	switch c.body {
	case bodyNext:
		c.body = bodyReleased
		c.writeBody()
	case bodyWithheld:
		c.loopPool.Loop.Timeouts(c.Pool.ContinueTime).Set(&c.Sock)
	}
}

func (c *Conn) writeBody() {
	c.buf, c.State = c.Client.(Uploader).UploadBody(), ConnSending
	c.writeRequest(c.buf)
}

// isWritingBody reports whether the loop has written the head of an upload, and only a part of its body.
func (c *Conn) isWritingBody() bool {
	return c.State == ConnSending && (c.body == bodyReleased || c.body == bodyOverdue)
}

// continueRequest writes more of the request. An early answer to a short request is read only afterwards, so that a server which has
// confirmed it gets all of it. A refusal is read at once.
func (c *Conn) continueRequest() {
	c.writeRequest(c.buf)
	switch {
	case c.Client == nil: // The write has ended the request.
	case c.State == ConnWaiting, c.isWritingBody(), c.State == ConnSending && (c.PeerClosed || c.isRefused()):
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

// endWithholding is called after continueTime. The server may have reacted while this process was paused.
func (c *Conn) endWithholding() {
	if c.Sock.Quiet() {
		c.noteOverdue()
		c.writeBody()
		return
	}
	c.loopPool.Loop.Timeouts(c.Pool.ContinueTime).Set(&c.Sock)
	c.readAnswer()
}

// handleEarlyBytes takes what the server has sent before the upload was over, or while its 100 was expected.
func (c *Conn) handleEarlyBytes(data []byte) {
	a, _ := ReadAnswer(data)
	isHeadWritten := c.State != ConnSending || c.isWritingBody()
	isBareContinue := a.Status == http.StatusContinue && a.Head == len(data)
	if isHeadWritten && isBareContinue && c.body.expectsContinue() {
		isWithheld := c.body == bodyWithheld
		c.noteContinue()
		if isWithheld {
			c.writeBody()
		}
		if c.Client != nil && c.PeerClosed {
			c.readAnswer() // read the EOF now: no further event will report it
		}
		return
	}
	unsent := len(c.buf)
	if c.body == bodyNext || c.body == bodyWithheld {
		unsent = len(c.Client.(Uploader).UploadBody())
	}
	c.spoiled = c.spoiled || !isHeadWritten
	h := c.leaveLoop(data)
	c.Source, c.unsent = chunk.NewSource(c.Conn), int64(unsent)
	h.OnAnswerBegun(c)
}

// Resume takes over a request whose connection an event loop has passed to [Receiver.OnAnswerBegun]. The Stream of an upload must be at
// its beginning. The results are those of [Pool.RoundTrip].
func (c *Conn) Resume(out *Request, abortReason func() *Failure) (*Conn, *Failure) {
	if out.Stream == nil {
		return c, nil
	}
	sent := out.Length - c.unsent
	out.Length, out.BodyConsumed = c.unsent, sent > 0
	if _, err := io.CopyN(io.Discard, out.Stream, sent); err != nil {
		return nil, c.closeWithFailure(&Failure{Stage: ClientBroke, Err: fmt.Errorf("read request body: %w", err)})
	}
	if isOver := c.Source == nil; isOver { // Only handleEarlyBytes gives a lent connection a Source.
		return c, nil
	}
	out.Worker.Blocking()
	c.sentAt = time.Now()
	return c.finishRoundTrip(out, abortReason)
}
