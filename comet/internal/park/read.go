package park

import (
	"errors"
	"io"
	"sync"
	"time"

	"github.com/halleycomet/halley/internal/net/netpoll"
)

// SetReadDeadline only records the deadline between requests, when the wait may be cut short to park the
// connection.
func (c *Conn) SetReadDeadline(t time.Time) error {
	if c.fresh || c.idle {
		c.deadline = t
		return nil
	}
	return c.Conn.SetReadDeadline(t)
}

// Read implements net.Conn. Between requests it waits only briefly if the connection can be parked.
func (c *Conn) Read(p []byte) (int, error) {
	if c.ahead != nil {
		return c.takeReadAhead(p), nil
	}
	if !c.fresh && !c.idle {
		c.worker.Blocking()
		return netpoll.Read(c.Conn, p)
	}
	if len(p) == 1 {
		return c.readAhead(p)
	}
	return c.readRequest(p)
}

// readRequest reads the beginning of the next request. If there is none yet, it returns io.EOF to make the
// HTTP server release the connection.
func (c *Conn) readRequest(p []byte) (int, error) {
	polled, held := c.pollerConn()
	switch {
	case held:
		return 0, io.EOF
	case polled == nil:
		c.worker.Blocking()
		c.Conn.SetReadDeadline(c.deadline)
		n, err := c.Conn.Read(p)
		return c.noteRequestStart(n), err
	}
	if back := c.fresh && c.worker != nil; !back && !c.parkAtOnce {
		c.worker.Blocking()
		c.Conn.SetReadDeadline(c.deadline)
		n, over, err := c.linger(p)
		if !over {
			return c.noteRequestStart(n), err
		}
		if n > 0 {
			c.Conn.SetReadDeadline(c.deadline) // restore the deadline that interruptLinger changed
			return c.noteRequestStart(n), nil
		}
	}
	n, err := polled.TryRead(p)
	if errors.Is(err, netpoll.ErrAgain) {
		c.mu.Lock()
		c.releasing = true
		c.mu.Unlock()
		return 0, io.EOF
	}
	c.Conn.SetReadDeadline(c.deadline)
	return c.noteRequestStart(n), err
}

// noteRequestStart notes that a request begins, of which n bytes have been read.
func (c *Conn) noteRequestStart(n int) int {
	if n > 0 {
		c.fresh, c.idle, c.caughtUp = false, false, true
	}
	return n
}

// pollerConn returns the connection's poller handle, or nil if it cannot be parked. If held is true, the HTTP
// server must release the connection now.
func (c *Conn) pollerConn() (polled *netpoll.Conn, held bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.polled == nil {
		if polled, ok := c.listener.pool.poller.Conn(c.Conn); ok {
			c.polled = polled
		}
	}
	c.releasing = c.held != nil
	return c.polled, c.releasing
}

// readAhead is a buffer for what is read at the beginning of a request.
//
// An HTTP server that is to use little memory (see fasthttp's ReduceMemoryUsage) waits for a request by
// reading one byte, and has a large buffer only while it reads the rest. Without this buffer, that would
// cost one more system call for each request.
type readAhead struct {
	buf  [2048]byte
	r, w int // buf[r:w] is unread
}

var readAheads = sync.Pool{New: func() any { return new(readAhead) }}

// readAhead reads the beginning of the next request and returns its first byte in p.
func (c *Conn) readAhead(p []byte) (int, error) {
	a := readAheads.Get().(*readAhead)
	n, err := c.readRequest(a.buf[:])
	if n == 0 {
		readAheads.Put(a)
		return 0, err
	}
	a.r, a.w = 0, n
	c.ahead = a
	return c.takeReadAhead(p), nil
}

// takeReadAhead takes from what has been read ahead.
func (c *Conn) takeReadAhead(p []byte) int {
	a := c.ahead
	n := copy(p, a.buf[a.r:a.w])
	a.r += n
	if a.r == a.w {
		c.ahead = nil
		readAheads.Put(a)
	}
	return n
}

// bufferPipelined moves data that follows the current request into the read-ahead buffer, where the HTTP server
// will find it. TLS may already have taken that data off the socket, so no event would announce it.
func (c *Conn) bufferPipelined() {
	if _, ok := c.Conn.(*netpoll.TLS); !ok || c.ahead != nil {
		return
	}
	a := readAheads.Get().(*readAhead)
	a.r = 0
	a.w, _ = c.polled.TryRead(a.buf[:])
	if a.w > 0 { // the next read reports any error again
		c.ahead = a
	} else {
		readAheads.Put(a)
	}
}
