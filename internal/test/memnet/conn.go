package memnet

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/halleycomet/halley/internal/net/testhook"
)

// BufferSize is how many bytes a connection takes that its peer has not read. Further writes wait.
const BufferSize = 256 << 10

// Conn is one end of a connection.
type Conn struct {
	host          *Host
	peer          *Conn
	local, remote netip.AddrPort
	hangup        context.Context // ends when the peer has stopped sending
	hangUp        context.CancelFunc

	deadlines
	sending      []segment // on their way to the peer
	inFlight     int       // the bytes in sending
	timerSet     bool      // for the arrival of sending[0]
	writing      bool      // a Write has begun, and others must not mix their bytes with its
	received     bytes.Buffer
	gotEOF       bool
	gotReset     bool
	sentEOF      bool
	resetOnClose bool
	closed       bool
}

var _ testhook.Conn = (*Conn)(nil)

// segment is data, the end of the data, or a reset.
type segment struct {
	data       []byte
	eof, reset bool
	due        time.Time
}

func (h *Host) newConnLocked(local, remote netip.AddrPort) *Conn {
	c := &Conn{host: h, local: local, remote: remote}
	c.changed = sync.NewCond(&h.network.mu)
	c.hangup, c.hangUp = context.WithCancel(context.Background())
	h.network.conns[c] = struct{}{}
	return c
}

// LocalAddr returns a *net.TCPAddr.
func (c *Conn) LocalAddr() net.Addr { return net.TCPAddrFromAddrPort(c.local) }

// RemoteAddr returns a *net.TCPAddr.
func (c *Conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }

func (c *Conn) opError(op string, err error) error {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		err = os.NewSyscallError(op, errno)
	}
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}

// Read returns what arrived before a reset, and then ECONNRESET.
func (c *Conn) Read(p []byte) (int, error) {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	for {
		switch {
		case c.closed:
			return 0, c.opError("read", net.ErrClosed)
		case len(p) == 0:
			return 0, nil
		case isExpired(c.readDeadline):
			return 0, c.opError("read", os.ErrDeadlineExceeded)
		case c.received.Len() > 0:
			c.peer.changed.Broadcast()
			return c.received.Read(p)
		case c.gotEOF:
			return 0, io.EOF
		case c.gotReset:
			return 0, c.opError("read", syscall.ECONNRESET)
		}
		c.waitLocked(c.readDeadline)
	}
}

// Write waits only while the buffer is full. It succeeds if the peer has closed, until the peer's reset arrives.
func (c *Conn) Write(p []byte) (n int, err error) {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	mine := false
	for {
		switch {
		case c.closed:
			return n, c.opError("write", net.ErrClosed)
		case isExpired(c.writeDeadline):
			return n, c.opError("write", os.ErrDeadlineExceeded)
		case c.sentEOF || (c.gotReset && c.gotEOF):
			return n, c.opError("write", syscall.EPIPE)
		case c.gotReset:
			return n, c.opError("write", syscall.ECONNRESET)
		}
		if room := BufferSize - c.inFlight - c.peer.received.Len(); room > 0 && (mine || !c.writing) {
			part := p[n:min(len(p), n+room)]
			c.sendDataLocked(part)
			n += len(part)
			if n == len(p) {
				return n, nil
			}
			continue
		}
		if !c.writing {
			c.writing, mine = true, true
			defer func() { c.writing = false; c.changed.Broadcast() }()
		}
		c.waitLocked(c.writeDeadline)
	}
}

// CloseWrite ends what this side sends. It can still read.
func (c *Conn) CloseWrite() error {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	if c.closed {
		return c.opError("close", net.ErrClosed)
	}
	c.closeWriteLocked()
	return nil
}

func (c *Conn) closeWriteLocked() {
	if !c.sentEOF {
		c.sentEOF = true
		c.sendLocked(segment{eof: true})
		c.changed.Broadcast()
	}
}

// SetLinger with 0 makes Close reset the connection.
func (c *Conn) SetLinger(sec int) error {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	c.resetOnClose = sec == 0
	return nil
}

// Close closes the connection. If something has arrived that was not read, the peer gets a reset.
func (c *Conn) Close() error {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	if c.closed {
		return c.opError("close", net.ErrClosed)
	}
	c.closeLocked()
	return nil
}

func (c *Conn) closeLocked() {
	if c.closed {
		return
	}
	c.closed = true
	if c.resetOnClose || c.received.Len() > 0 {
		c.sendLocked(segment{reset: true})
	} else {
		c.closeWriteLocked()
	}
	c.received = bytes.Buffer{}
	c.changed.Broadcast()
	c.transmitLocked() // forgets c, if it has nothing left to send
}

// ReadFrom copies r to the connection, as a *net.TCPConn does.
func (c *Conn) ReadFrom(r io.Reader) (int64, error) { return io.Copy(struct{ io.Writer }{c}, r) }

// WriteTo copies the connection to w, as a *net.TCPConn does.
func (c *Conn) WriteTo(w io.Writer) (int64, error) { return io.Copy(w, struct{ io.Reader }{c}) }

// OnHangup implements [testhook.Conn].
func (c *Conn) OnHangup(f func()) (cancel func()) {
	stop := context.AfterFunc(c.hangup, f)
	return func() { stop() }
}

// WasReset implements [testhook.Conn].
func (c *Conn) WasReset() bool {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	return c.gotReset
}

// sendDataLocked sends a part of the caller's buffer. It copies the part only if that does not arrive at once.
func (c *Conn) sendDataLocked(part []byte) {
	n := c.host.network
	arrivesAtOnce := n.latency == 0 && len(c.sending) == 0 && !c.isStalledLocked()
	if !arrivesAtOnce {
		c.sendLocked(segment{data: bytes.Clone(part)})
		return
	}
	n.countLocked(c.local, c.remote, len(part))
	c.peer.receiveLocked(segment{data: part})
}

// isStalledLocked reports whether a fault holds back what c sends.
func (c *Conn) isStalledLocked() bool {
	return c.host.network.faultsLocked(c.local, c.remote)&(swallowed|frozen) != 0
}

func (c *Conn) sendLocked(s segment) {
	if c.gotReset {
		return
	}
	n := c.host.network
	s.due = time.Now().Add(n.latency)
	c.sending = append(c.sending, s)
	c.inFlight += len(s.data)
	n.countLocked(c.local, c.remote, len(s.data))
	n.conns[c] = struct{}{} // a closed connection still answers with a reset
	c.transmitLocked()
}

// transmitLocked hands the peer the segments that are due, unless a fault holds them back.
func (c *Conn) transmitLocked() {
	n := c.host.network
	for len(c.sending) > 0 {
		s := c.sending[0]
		if c.isStalledLocked() {
			return
		}
		if wait := time.Until(s.due); wait > 0 {
			c.transmitAfterLocked(wait)
			return
		}
		c.sending, c.inFlight = c.sending[1:], c.inFlight-len(s.data)
		c.peer.receiveLocked(s)
	}
	if c.closed {
		delete(n.conns, c)
	}
}

func (c *Conn) transmitAfterLocked(wait time.Duration) {
	if c.timerSet {
		return
	}
	c.timerSet = true
	time.AfterFunc(wait, func() {
		c.changed.L.Lock()
		defer c.changed.L.Unlock()
		c.timerSet = false
		c.transmitLocked()
	})
}

func (c *Conn) receiveLocked(s segment) {
	switch {
	case c.gotReset:
	case s.reset:
		c.resetLocked()
	case s.eof:
		c.gotEOF = true
		c.hangUp()
	case c.closed:
		c.sendLocked(segment{reset: true})
	default:
		c.received.Write(s.data)
	}
	c.changed.Broadcast()
}

func (c *Conn) resetLocked() {
	c.gotReset, c.sending, c.inFlight = true, nil, 0
	c.hangUp()
	c.changed.Broadcast()
	c.transmitLocked()
}
