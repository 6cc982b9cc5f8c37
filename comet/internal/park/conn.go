package park

import (
	"crypto/tls"
	"net"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/internal/net/netpoll"
	"github.com/halleycomet/halley/internal/net/workerpool"
)

// Conn is an HTTP connection that can be parked. To make the HTTP server release it, Read reports EOF
// between two requests, where the server sends no answer. The server frees its buffers and calls Close,
// which parks the connection instead of closing it. Once it is readable, a worker hands it back to the
// server.
//
// While a request is held (see [Conn.Park]) the connection discards what the HTTP server writes as the
// answer, and is not read before the real one has been written. If the HTTP server has read past that
// request, it keeps its buffer and waits in its goroutine.
type Conn struct {
	// fixed after construction
	net.Conn // the connection itself
	listener *listener

	// owned by the goroutine in which the HTTP server serves it
	fresh      bool               // nothing has been read since it was accepted or came back
	idle       bool               // between two requests, and nothing of the next has been read
	caughtUp   bool               // all former requests had been answered when this one began
	discard    bool               // what is written goes nowhere
	wasHeld    bool               // a request was held since it was accepted or came back
	parkAtOnce bool               // the last pause between two requests was long
	deadline   time.Time          // set by the HTTP server for the next request
	ahead      *readAhead         // read but not yet consumed; may be nil
	worker     *workerpool.Worker // nil: a goroutine of the HTTP server serves it

	mu sync.Mutex
	// guarded by mu
	polled    *netpoll.Conn // to wait without a goroutine; made when it is needed
	held      Request       // nil: no request is held
	heldLong  bool          // the last held request took Delay or longer
	releasing bool          // the HTTP server got EOF and will call Close
	released  bool          // the HTTP server has let go
	answered  chan struct{} // closed when the held request is answered; nil: no other waits behind it
	lingering bool          // in a wait for the next request that can be interrupted
	lingers   uint32        // counts these waits

	// guarded by the pool
	list       *connList
	prev, next *Conn
	idleSince  time.Time
}

// stateChanged notes what the HTTP server does with the connection.
func (c *Conn) stateChanged(state fasthttp.ConnState) {
	switch state {
	case fasthttp.StateActive:
		c.idle = false
		if c.wasHeld {
			c.awaitAnswer()
		}
	case fasthttp.StateIdle:
		c.idle, c.caughtUp = true, false
	case fasthttp.StateHijacked:
		c.listener.pool.remove(c)
	}
}

// Write writes p, or discards it if the request is held and will be answered later.
func (c *Conn) Write(p []byte) (int, error) {
	if c.discard {
		return len(p), nil
	}
	c.worker.Blocking()
	return netpoll.Write(c.Conn, p)
}

// Close is called by the HTTP server, both to release the connection for parking and to close it.
func (c *Conn) Close() error {
	c.mu.Lock()
	switch {
	case c.held != nil:
		c.released = true
		c.polled.Arm(netpoll.Hangup, c)
		c.mu.Unlock()
		return nil
	case c.releasing:
		c.releasing, c.released = false, true
		c.mu.Unlock()
		c.awaitRequest()
		return nil
	}
	c.mu.Unlock()
	c.closeUnderlying()
	return nil
}

// closeUnderlying closes the underlying connection, ignoring errors. It may be called more than once.
func (c *Conn) closeUnderlying() {
	c.listener.pool.remove(c)
	c.mu.Lock()
	polled := c.polled
	c.mu.Unlock()
	if polled != nil {
		polled.Disarm()
	}
	_ = c.Conn.Close()
}

// awaitRequest parks the connection until its next request; the HTTP server has let go. A spurious wake-up,
// such as for a partial TLS record, does not reset the idle time.
func (c *Conn) awaitRequest() {
	if !c.listener.pool.setIdle(c, time.Now(), c.fresh && c.worker != nil) {
		c.closeUnderlying()
		return
	}
	c.polled.Arm(netpoll.Readable, c)
}

// Ready is called by the poller in which the connection is parked: the client of a
// request that is held has gone, or an idle connection can be read.
func (c *Conn) Ready(e netpoll.Events) {
	c.mu.Lock()
	held := c.held
	c.mu.Unlock()
	switch {
	case held != nil:
		if e&netpoll.Hangup != 0 {
			held.ClientGone()
		}
	default:
		pool := c.listener.pool
		if idle, ok := pool.setBusy(c, time.Now()); ok {
			c.parkAtOnce = idle >= lingerTime
			if !pool.workers.Submit(c) {
				c.closeUnderlying()
			}
		}
	}
}

// Run gives the connection back to the HTTP server, after it has been idle.
func (c *Conn) Run(w *workerpool.Worker) {
	c.worker = w
	c.mu.Lock()
	c.released, c.releasing = false, false
	c.mu.Unlock()
	c.fresh, c.idle, c.caughtUp, c.discard = true, false, false, false
	c.wasHeld = false
	c.deadline = time.Time{}
	_ = c.listener.server.ServeConn(c.forServer()) // says how the connection ended
}

// UnsafeConn returns the underlying connection, for callers that take it over.
func (c *Conn) UnsafeConn() net.Conn { return c.Conn }

// secured adds the methods by which the HTTP server recognises a TLS connection.
type secured struct {
	*Conn
	tlsConn *netpoll.TLS
}

// forServer is the connection as the HTTP server is to see it.
func (c *Conn) forServer() net.Conn {
	if over, ok := c.Conn.(*netpoll.TLS); ok {
		return &secured{c, over}
	}
	return c
}

// connOf returns the Conn behind a result of forServer, or nil for any other connection.
func connOf(conn net.Conn) *Conn {
	switch c := conn.(type) {
	case *Conn:
		return c
	case *secured:
		return c.Conn
	}
	return nil
}

// Handshake is called whenever the HTTP server begins to serve the connection. The first time
// it waits for the client, until the deadline for its request.
func (s *secured) Handshake() error {
	if s.worker == nil {
		s.tlsConn.SetReadDeadline(s.deadline)
	}
	return s.tlsConn.Handshake()
}

// ConnectionState returns the negotiated TLS parameters.
func (s *secured) ConnectionState() tls.ConnectionState { return s.tlsConn.ConnectionState() }
