package park

import (
	"errors"
	"io"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/internal/net/netpoll"
)

// Delay is how long a request waits in the goroutine of its handler before its connection is parked: this
// is cheaper for requests that finish sooner, as they do under load. The connection is parked at once where
// the last request on it was held for longer (see [Conn.HeldLong]).
const Delay = 5 * time.Millisecond

// Request is a held request, which waits for its answer on a parked connection.
type Request interface {
	// Park is called from [Conn.Park] if the connection can be parked, and must save whatever it needs from
	// ctx. If it returns true, the request is held, and whoever completes it must answer it, possibly
	// before Conn.Park returns. It returns false if the request has already completed; the handler then
	// answers as usual.
	Park(ctx *fasthttp.RequestCtx, c *Conn) bool
	// ClientGone is called when the client has gone, or the poller's Run ends. The request
	// still has to be answered. It is called in the poller's goroutine, and must not wait.
	ClientGone()
	// Since returns when the request began to wait. It is called under a lock, so it should only return a
	// stored value.
	Since() time.Time
}

// ConnOf is the connection on which a request came; nil when it cannot be parked.
func ConnOf(ctx *fasthttp.RequestCtx) *Conn { return connOf(ctx.Conn()) }

// HeldLong tells whether the last request that was held took Delay or longer, which suggests that the next
// one will too.
func (c *Conn) HeldLong() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.heldLong
}

// Blocking is to be called by a handler that is about to wait in its goroutine, so that the
// next connection that has come back is served meanwhile.
func (c *Conn) Blocking() { c.worker.Blocking() }

// Park holds the request in ctx and parks its connection. It returns false if the connection cannot be
// parked or the request has already completed (see Request). On success the handler must return, the
// response in ctx is discarded, and r owns the connection until Answered.
func (c *Conn) Park(ctx *fasthttp.RequestCtx, r Request) bool {
	if polled, _ := c.pollerConn(); polled == nil || !c.caughtUp || !c.listener.pool.add(c) {
		return false
	}
	c.bufferPipelined()
	c.wasHeld = true
	c.mu.Lock()
	c.held = r
	c.mu.Unlock()
	if !r.Park(ctx, c) {
		c.mu.Lock()
		c.held = nil
		c.mu.Unlock()
		return false
	}
	c.discard = true
	ctx.Response.ImmediateHeaderFlush = true
	ctx.Response.SetBodyStream(discarded{c}, 0)
	return true
}

// CloseAfter tells whether the connection is to be closed after the answer to ctx: the client, the handler
// or the HTTP server's settings may require it.
func (c *Conn) CloseAfter(ctx *fasthttp.RequestCtx) bool {
	server := c.listener.server
	isLastRequest := server.MaxRequestsPerConn > 0 && ctx.ConnRequestNum() >= uint64(server.MaxRequestsPerConn)
	return ctx.Request.Header.ConnectionClose() || ctx.Response.Header.ConnectionClose() || server.DisableKeepalive || isLastRequest
}

// discarded is the body of a discarded answer. It is written when the header has been flushed, and dropped by the connection.
type discarded struct{ conn *Conn }

// WriteTo turns discarding off.
func (d discarded) WriteTo(io.Writer) (int64, error) {
	d.conn.discard = false
	return 0, nil
}

// Read exists only to satisfy io.Reader. fasthttp prefers WriteTo.
func (discarded) Read([]byte) (int, error) { return 0, errors.ErrUnsupported }

// PeerClosed reports whether the held request's client has gone, even if ClientGone has not been called
// yet.
func (c *Conn) PeerClosed() bool { return c.polled.PeerClosed() }

// TryWrite writes as much of the held request's response as it can without blocking (see
// [netpoll.Conn.TryWrite]). If some remains, the caller must pass it to Finish in a goroutine, or close the
// connection with Answered.
func (c *Conn) TryWrite(p []byte) (n int, err error) { return c.polled.TryWrite(p) }

// finishChunk is how much of a response a client must read within each timeout.
const finishChunk = 64 << 10

// Finish writes the rest of a response, blocking as needed. The client must read each 64 KiB within
// timeout. A single deadline would cut off slow clients with large responses.
func (c *Conn) Finish(rest []byte, timeout time.Duration) error {
	for len(rest) > 0 {
		_ = c.Conn.SetWriteDeadline(time.Now().Add(timeout)) // if this fails, so does the write
		n, err := c.Conn.Write(rest[:min(len(rest), finishChunk)])
		if err != nil {
			return err
		}
		rest = rest[n:]
	}
	return c.Conn.SetWriteDeadline(time.Time{})
}

// Answered records that the held request's answer has been written, or never will be, and closes the
// connection if last is set. Call it once per request. The caller no longer owns the connection afterwards.
func (c *Conn) Answered(last bool) {
	c.mu.Lock()
	c.heldLong = time.Since(c.held.Since()) >= Delay
	c.held = nil
	released := c.released
	if c.answered != nil {
		close(c.answered)
		c.answered = nil
	}
	c.mu.Unlock()
	switch {
	case last:
		c.closeUnderlying()
	case released:
		c.awaitRequest()
	}
}

// awaitAnswer holds up a request that was sent right behind one that is held.
func (c *Conn) awaitAnswer() {
	c.mu.Lock()
	if c.held == nil {
		c.mu.Unlock()
		return
	}
	answered := make(chan struct{})
	c.answered = answered
	c.polled.Arm(netpoll.Hangup, c)
	c.mu.Unlock()
	c.worker.Blocking()
	<-answered
	c.polled.Disarm()
}
