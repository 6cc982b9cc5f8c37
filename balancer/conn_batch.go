package balancer

import (
	"bytes"
	"io"
	"sync"
	"time"
)

// writeBatch joins the writes of a chunked response, of which fasthttp makes two for each 4 KiB. It is flushed before each read from the
// server, so it delays nothing, holds little more than one such read, and has no buffer while the stream is idle.
//
// It belongs to the goroutine that serves the connection. Its methods accept a nil receiver, except for Write.
type writeBatch struct {
	client  *clientConn
	to      io.Writer
	timeout time.Duration // for each flush, and for the end of the response after the last one
	pending *bytes.Buffer // nil while nothing is to be written
	err     error         // of the first write that has failed, which none may follow
}

var batchBuffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// beginBatch diverts the connection's writes into a batch, until that is ended.
func (c *clientConn) beginBatch(timeout time.Duration) *writeBatch {
	c.batch = &writeBatch{client: c, to: c.tcpConn, timeout: timeout}
	if c.tls != nil {
		c.batch.to = c.tls.TLS
	}
	return c.batch
}

func (w *writeBatch) Write(p []byte) (int, error) {
	if w.err != nil {
		return 0, w.err
	}
	if w.pending == nil {
		w.pending = batchBuffers.Get().(*bytes.Buffer)
	}
	return w.pending.Write(p)
}

func (w *writeBatch) flush() error {
	if w == nil {
		return nil
	}
	w.client.SetWriteDeadline(time.Now().Add(w.timeout))
	if w.pending != nil {
		_, w.err = w.to.Write(w.pending.Bytes())
		w.pending.Reset()
		batchBuffers.Put(w.pending)
		w.pending = nil
	}
	return w.err
}

func (w *writeBatch) end() error {
	if w != nil {
		w.client.batch = nil
	}
	return w.flush()
}

// writePlaintext writes a part of a response to the TCP or TLS connection, unless it is to be discarded or batched.
func (c *clientConn) writePlaintext(to io.Writer, p []byte) (int, error) {
	switch {
	case c.discardsAnswer():
		return len(p), nil
	case c.batch != nil:
		return c.batch.Write(p)
	}
	return to.Write(p)
}
