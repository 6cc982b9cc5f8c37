package eventloop

import (
	"crypto/tls"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/internal/net/panicguard"
)

// TLS is a TLS connection that can move between goroutines and loops. The handshake needs a goroutine.
// After that, a [Socket] can carry the connection without a goroutine or buffer (see [Socket.UseTLS]).
// The socket's Read, Write and other methods then operate on the plaintext.
//
// Only one goroutine may use it at a time.
type TLS struct {
	*tls.Conn
	transport *tlsTransport
}

// Server speaks TLS over conn, as its server.
func Server(conn net.Conn, config *tls.Config) *TLS {
	b := &tlsTransport{Conn: conn}
	return &TLS{Conn: tls.Server(b, config), transport: b}
}

// Client speaks TLS over conn, as its client. Unlike a server, it goes on reading while a record waits to be written:
// its peer may not read again before it has got rid of its own output.
func Client(conn net.Conn, config *tls.Config) *TLS {
	b := &tlsTransport{Conn: conn, duplex: true}
	return &TLS{Conn: tls.Client(b, config), transport: b}
}

// SetConn continues the TLS connection on the blocking connection conn, which is the result of
// [Socket.Release] or a wrapper around it.
func (t *TLS) SetConn(conn net.Conn) { t.transport.Conn = conn }

// NetConn returns the underlying connection, for access to its socket. It returns nil while t is in a
// loop.
func (t *TLS) NetConn() net.Conn { return t.transport.Conn }

// Written returns how many encrypted bytes the kernel has been given.
func (t *TLS) Written() uint64 { return t.transport.written.Load() }

// tlsTransport is the transport underlying a TLS connection.
//
// Package tls treats a failed write as fatal, so in a loop it accepts every write in full and
// buffers what does not fit. [Socket.Write] accepts nothing more until the buffer is flushed, so the
// buffer holds at most one record, and a few alerts.
type tlsTransport struct {
	net.Conn                // nil while in a loop
	sock            *Socket // nil while in a goroutine
	written         atomic.Uint64
	flushErr        error  // of the flush that has failed; the kernel reports a reset only once
	unsent          []byte // what could not be written yet
	closeAfterFlush bool   // half-close once unsent is flushed
	progressed      bool   // part of unsent was flushed; see Socket.MadeProgress
	drained         bool   // the current readTLS has drained the socket
	hungUp          bool   // there may be an EOF to read that no further event will report
	readPaused      bool   // data may be unread, because reading paused until unsent is flushed
	duplex          bool   // reading pauses only if unsent holds much more than a record
}

// errWouldBlock is returned to package tls when no data is available. It is temporary, so the
// connection stays usable.
var errWouldBlock error = wouldBlockError{}

type wouldBlockError struct{}

func (wouldBlockError) Error() string   { return ErrAgain.Error() }
func (wouldBlockError) Timeout() bool   { return true }
func (wouldBlockError) Temporary() bool { return true }

func (t *tlsTransport) Read(p []byte) (int, error) {
	if t.sock == nil {
		return t.Conn.Read(p)
	}
	// The turn is counted here, below TLS, because records may bring little or no data.
	if t.drained || t.sock.yieldIfTurnOver() {
		return 0, errWouldBlock
	}
	n, err := t.sock.readTCP(p)
	t.sock.Spend(n) // for decrypting
	t.drained = n < len(p) && !t.hungUp
	if errors.Is(err, ErrAgain) {
		err = errWouldBlock
	}
	return n, err
}

func (t *tlsTransport) Write(p []byte) (int, error) {
	err := t.flush()
	n := 0
	if err == nil {
		n, err = t.writeUnbuffered(p)
	}
	if errors.Is(err, ErrAgain) {
		t.unsent = append(t.unsent, p[n:]...)
		return len(p), nil
	}
	return n, err
}

func (t *tlsTransport) writeUnbuffered(p []byte) (n int, err error) {
	if t.sock == nil {
		n, err = t.Conn.Write(p)
	} else {
		n, err = t.sock.writeTCP(p)
	}
	t.written.Add(uint64(n))
	return n, err
}

// flush writes the buffered bytes. It returns ErrAgain if some remain.
func (t *tlsTransport) flush() error {
	if len(t.unsent) == 0 || t.flushErr != nil {
		return t.flushErr
	}
	n, err := t.writeUnbuffered(t.unsent)
	if !errors.Is(err, ErrAgain) {
		t.flushErr = err
	}
	t.progressed = t.progressed || n > 0
	t.unsent = t.unsent[n:]
	if len(t.unsent) > 0 {
		return err
	}
	t.unsent = nil
	if t.closeAfterFlush {
		return t.sock.CloseWriteTCP()
	}
	return nil
}

// SetDeadline, SetReadDeadline and SetWriteDeadline do nothing in a loop, where nothing waits.
func (t *tlsTransport) SetDeadline(at time.Time) error {
	if t.sock != nil {
		return nil
	}
	return t.Conn.SetDeadline(at)
}

func (t *tlsTransport) SetReadDeadline(at time.Time) error {
	if t.sock != nil {
		return nil
	}
	return t.Conn.SetReadDeadline(at)
}

func (t *tlsTransport) SetWriteDeadline(at time.Time) error {
	if t.sock != nil {
		return nil
	}
	return t.Conn.SetWriteDeadline(at)
}

// UseTLS makes the socket carry t. The handshake must be complete, and the socket must have just
// adopted t's underlying connection. The handler gets one Readable event, since t may already have
// buffered data.
func (s *Socket) UseTLS(t *TLS) {
	s.tls = t
	t.transport.Conn, t.transport.sock = nil, s
	t.transport.hungUp, t.transport.closeAfterFlush = false, false
	s.postReadable()
}

// translateEvents translates events on the underlying socket into events for the handler.
func (t *tlsTransport) translateEvents(e Events) Events {
	t.hungUp = t.hungUp || e&Hangup != 0
	if e&Writable == 0 {
		return e
	}
	switch err := t.flush(); {
	case errors.Is(err, ErrAgain):
		return e &^ Writable
	case err != nil:
		return e | Hangup
	case t.readPaused:
		t.readPaused = false
		return e | Readable
	}
	return e
}

// readTLS implements [Socket.Read] for TLS. It reads all available data, even across records. It reads
// nothing while output waits to be flushed (but see [Client]), because a TLS read may also write.
func (s *Socket) readTLS(p []byte) (int, error) {
	defer panicguard.Mark()
	b, n := s.tls.transport, 0
	b.drained = false
	for n < len(p) {
		awaitsFlush := len(b.unsent) > 0 && b.flushErr == nil
		if awaitsFlush && (!b.duplex || len(b.unsent) > 2*maxRecord) {
			b.readPaused = true
			break
		}
		more, err := s.tls.Conn.Read(p[n:])
		n += more
		if err == nil {
			continue
		}
		if errors.Is(err, errWouldBlock) {
			break
		}
		if n == 0 {
			return 0, err
		}
		s.postReadable() // return the data now, and the error on the next read
		break
	}
	if n == 0 && len(p) > 0 {
		return 0, ErrAgain
	}
	return n, nil
}

// maxRecord is how many bytes a record of TLS holds.
const maxRecord = 16 << 10

// writeTLS writes as [Socket.Write] does, a record at a time.
func (s *Socket) writeTLS(p []byte) (int, error) {
	b := s.tls.transport
	if err := b.flush(); err != nil {
		return 0, err
	}
	written := 0
	for written < len(p) {
		n, err := s.tls.Conn.Write(p[written:min(len(p), written+maxRecord)])
		written += n
		if err != nil {
			return written, err
		}
		if len(b.unsent) > 0 {
			return written, ErrAgain
		}
	}
	return written, nil
}

// closeWriteTLS sends close_notify, then half-closes the TCP connection.
func (s *Socket) closeWriteTLS() error {
	if err := s.tls.Conn.CloseWrite(); err != nil {
		return err
	}
	if b := s.tls.transport; len(b.unsent) > 0 {
		b.closeAfterFlush = true
		return nil
	}
	return s.CloseWriteTCP()
}

// flushTimeout is how long the peer has to accept the buffered bytes of a closed connection.
const flushTimeout = 5 * time.Second

// closeTLS sends close_notify, and closes the socket once all output is flushed.
func (s *Socket) closeTLS() {
	b := s.tls.transport
	if err := s.tls.Conn.CloseWrite(); err != nil || len(b.unsent) == 0 {
		s.closeTCP()
		return
	}
	l := s.loop
	s.ClearTimeout()
	last := &Socket{loop: l, handler: flushingHandler{}, fd: s.fd, slot: s.slot, generation: s.generation, tls: s.tls}
	l.slots[s.slot] = last
	b.sock = last
	s.loop, s.tls, s.fd = nil, nil, -1
	l.Timeouts(flushTimeout).Set(last)
}

// flushingHandler handles a closed connection until its buffered bytes are flushed.
type flushingHandler struct{}

func (flushingHandler) Ready(s *Socket, e Events) {
	if err := s.tls.transport.flush(); e&(Expired|Ended) != 0 || !errors.Is(err, ErrAgain) {
		s.closeTCP()
	}
}
