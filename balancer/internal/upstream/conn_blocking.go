package upstream

import (
	"errors"
	"io"
	"net"
	"syscall"
	"time"

	"github.com/halleycomet/halley/balancer/internal/chunk"
	"github.com/halleycomet/halley/balancer/internal/tunnel"
	"github.com/halleycomet/halley/internal/net/tcpinfo"
	"github.com/halleycomet/halley/internal/web/framing"
)

// blocking is the state of a connection that is served by a goroutine.
type blocking struct {
	from    Origin   // the client that it was opened for
	binding *Binding // the client connection that it is reserved for; nil if it is shared
	Conn    net.Conn
	tcp     net.Conn        // the same as Conn without TLS
	Source  *chunk.Source   // nil if an event loop has lent the connection
	socket  syscall.RawConn // likewise

	form *framing.FormEnd // nil unless the present request has a multipart form

	ClientErr   error        // the client broke off within the request
	Upload      *upload      // passes the body of the present request on; nil when there is none, or it ended
	ahead       []byte       // unconsumed answer bytes read by an event loop
	aheadBuffer *[]byte      // has those bytes, if it is from largeBuffers
	first       *chunk.Chunk // the beginning of an answer, and how much of it was taken
	taken       int
	readTime    time.Duration // for each read of a body; 0: the deadline stays as it is

	// Guarded by Pool.mu.
	interrupted bool // its wait was interrupted, for the reason in why
	why         Stage
	closed      bool // closed, and no longer counted
}

// close closes the connection and stops its upload.
func (b *blocking) close(w *Conn, reset bool) {
	if reset {
		tunnel.ResetConn(b.Conn)
	}
	w.EndUpload()
	w.Pool.mu.Lock()
	if !b.closed {
		b.closed = true
		w.Pool.open--
	}
	w.Pool.mu.Unlock()
	b.Conn.Close()
	if b.first != nil {
		b.first.Free()
		b.first = nil
	}
}

// Break ends the reads and writes of another goroutine, which cleans up. It is harmless if the connection has just gone to a loop.
func (b *blocking) Break() { b.tcp.Close() }

// isOpenAndIdle reports whether the server has neither closed an idle connection nor sent anything on it.
func (b *blocking) isOpenAndIdle() bool { return b.socket == nil || tcpinfo.IsOpenAndIdle(b.socket) }

// interrupt ends the waiting of a connection. The caller holds Pool.mu.
func (b *blocking) interrupt(why Stage) {
	b.interrupted, b.why = true, why
	b.Conn.SetReadDeadline(PastDeadline)
}

// Read reads the answer, beginning with what awaitAnswer has read already.
func (c *Conn) Read(p []byte) (int, error) {
	if len(c.ahead) > 0 {
		return c.readAhead(p), nil
	}
	if c.first == nil {
		if c.readTime > 0 {
			c.Conn.SetReadDeadline(time.Now().Add(c.readTime))
		}
		n, err := c.Conn.Read(p)
		c.PeerClosed = errors.Is(err, io.EOF)
		return n, err
	}
	n := copy(p, c.first.Bytes()[c.taken:])
	c.taken += n
	if c.taken == len(c.first.Bytes()) {
		c.first.Free()
		c.first, c.taken = nil, 0
	}
	return n, nil
}

// CollectBody calls read, which reads a whole body from c. Meanwhile, the server's time begins again with each read.
func (c *Conn) CollectBody(read func() error) error {
	c.readTime = c.Pool.limits().AnswerTime
	defer func() { c.readTime = 0 }()
	return read()
}

// TakeBuffered takes what awaitAnswer or an event loop has read and nobody has taken yet.
func (c *Conn) TakeBuffered() []byte {
	if c.first == nil {
		ahead := c.ahead
		c.ahead = nil
		c.aheadBuffer = nil
		return ahead
	}
	p := append([]byte(nil), c.first.Bytes()[c.taken:]...)
	c.first.Free()
	c.first, c.taken = nil, 0
	return p
}
