package netpoll

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/halleycomet/halley/internal/net/panicguard"
)

// TLS is a connection that speaks TLS, as its server, and can wait in a Poller when its
// handshake is over. One goroutine at a time may read, and one may write.
//
// Package tls must keep its state intact when a read or write would block. Reads return [ErrAgain], from
// which it can recover. Writes are accepted in full: whatever does not fit into the socket is buffered, and
// nothing more is written until that has been sent. The buffer holds at most one record plus a few TLS
// protocol replies.
//
// A panic while the client's records are read fails that read and all later ones with a [*panicguard.Panic].
// The only locks held then are those of this connection in package tls, which releases them.
type TLS struct {
	*tls.Conn
	socket  tlsSocket
	onPanic func(net.Addr, *panicguard.Panic) // may be nil; fixed before the first read

	panicErr         error // owned by the reader: the panic that ended reading
	unread           bool  // owned by the reader: package tls may hold unread data
	nextByteBuffered bool  // owned by the writer: the caller's next byte is already buffered
}

// Server returns the server side of a TLS connection over conn. If conn is a TCP or Unix socket, the result
// is a [*TLS], which can wait in a Poller.
func Server(conn net.Conn, config *tls.Config) net.Conn {
	raw := rawConnOf(conn)
	if raw == nil {
		return tls.Server(conn, config)
	}
	t := &TLS{socket: tlsSocket{Conn: conn, raw: raw}}
	t.Conn = tls.Server(&t.socket, config)
	return t
}

// NetConn is the connection over which TLS is spoken.
func (t *TLS) NetConn() net.Conn { return t.socket.Conn }

// Handshake shakes hands, in the goroutine of its caller, if that has not been done.
func (t *TLS) Handshake() (err error) {
	if t.panicErr != nil {
		return t.panicErr
	}
	defer t.notePanic(&err)
	defer panicguard.Recover(&err)
	err = t.Conn.Handshake()
	if err == nil && !t.socket.handshakeDone.Load() {
		t.socket.handshakeDone.Store(true)
	}
	return err
}

// OnPanic has report called with the client's address if reading panics. Call it before the handshake.
func (t *TLS) OnPanic(report func(net.Addr, *panicguard.Panic)) { t.onPanic = report }

// notePanic makes *err final if it is a panic, since the state of TLS is then unknown.
func (t *TLS) notePanic(err *error) {
	if fault, ok := errors.AsType[*panicguard.Panic](*err); ok {
		t.panicErr = fault
		if t.onPanic != nil {
			t.onPanic(t.RemoteAddr(), fault)
		}
	}
}

// decrypt is the Read of package tls, with a panic as an error.
func (t *TLS) decrypt(p []byte) (n int, err error) {
	if t.panicErr != nil {
		return 0, t.panicErr
	}
	defer t.notePanic(&err)
	defer panicguard.Recover(&err)
	return t.Conn.Read(p)
}

// Read waits until there is something to read.
func (t *TLS) Read(p []byte) (int, error) {
	n, err := t.decrypt(p)
	t.unread = n > 0 || !errors.Is(err, os.ErrDeadlineExceeded)
	return n, err
}

// tryRead fills p with the available data, across records. An error that follows some bytes is returned by
// the next call.
func (t *TLS) tryRead(p []byte) (n int, err error) {
	if len(p) == 0 {
		return 0, nil
	}
	b := &t.socket
	b.nonblocking, b.emptied = true, false
	for n < len(p) && err == nil {
		var more int
		more, err = t.decrypt(p[n:])
		n += more
	}
	b.nonblocking = false
	t.unread = !errors.Is(err, ErrAgain)
	if n > 0 {
		return n, nil
	}
	return 0, err
}

// maxRecord is how many bytes a record of TLS holds.
const maxRecord = 16 << 10

// Write blocks until all of p has been written to the socket.
func (t *TLS) Write(p []byte) (n int, err error) {
	if !t.socket.handshakeDone.Load() {
		return t.Conn.Write(p)
	}
	err = t.socket.flushBlocking()
	if err == nil && t.nextByteBuffered && len(p) > 0 {
		t.nextByteBuffered, n = false, 1
	}
	for n < len(p) && err == nil {
		var more int
		more, err = t.Conn.Write(p[n:min(len(p), n+maxRecord)])
		n += more
		if err == nil {
			err = t.socket.flushBlocking()
		}
	}
	return n, err
}

// tryWrite writes without blocking. It starts no record when the socket is nearly full, since the record
// would count as written but be lost if the client is dropped. If part of a record is buffered anyway, the
// caller must call again to flush it, so the last byte is reported as unwritten until then.
func (t *TLS) tryWrite(p []byte) (n int, err error) {
	if err := t.socket.flush(); err != nil {
		return 0, err
	}
	if t.nextByteBuffered {
		t.nextByteBuffered, n = false, 1
	}
	for n < len(p) {
		if !hasRoomToWrite(t.socket.raw) {
			return n, ErrAgain
		}
		more, err := t.Conn.Write(p[n:min(len(p), n+maxRecord)])
		n += more
		if err != nil {
			return n, err
		}
		if t.socket.hasBuffered() {
			if n == len(p) {
				t.nextByteBuffered = true
				n--
			}
			return n, ErrAgain
		}
	}
	return n, nil
}

// tlsSocket is the socket as package tls sees it. Until the handshake is over it behaves like an ordinary
// connection.
type tlsSocket struct {
	net.Conn
	raw           syscall.RawConn
	handshakeDone atomic.Bool // the handshake is over

	// owned by the reader
	nonblocking bool // reads must not block
	emptied     bool // this tryRead has emptied the socket

	mu       sync.Mutex
	buffered []byte // guarded by mu: output that did not fit into the socket
}

func (s *tlsSocket) Read(p []byte) (int, error) {
	switch {
	case !s.nonblocking:
		return s.Conn.Read(p)
	case s.emptied:
		return 0, ErrAgain
	}
	n, err := tryRead(s.raw, p)
	s.emptied = n < len(p)
	return n, err
}

// maxBuffered limits the buffered output. A client reaches it by repeatedly provoking TLS replies without
// reading them.
const maxBuffered = 2 * maxRecord

var errClientNotReading = errors.New("netpoll: the client keeps sending without reading the answers")

// Write is called by the writer and, for TLS's own replies, by the reader.
func (s *tlsSocket) Write(p []byte) (n int, err error) {
	if !s.handshakeDone.Load() {
		return s.Conn.Write(p)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err = s.flushLocked(); err == nil {
		n, err = tryWrite(s.raw, p)
	}
	if !errors.Is(err, ErrAgain) {
		return n, err
	}
	if len(s.buffered)+len(p)-n > maxBuffered {
		return n, errClientNotReading
	}
	s.buffered = append(s.buffered, p[n:]...)
	return len(p), nil
}

// flush writes the buffered output. It returns ErrAgain if some remains.
func (s *tlsSocket) flush() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.flushLocked()
}

func (s *tlsSocket) flushLocked() error {
	if len(s.buffered) == 0 {
		return nil
	}
	n, err := tryWrite(s.raw, s.buffered)
	s.buffered = s.buffered[n:]
	if len(s.buffered) == 0 {
		s.buffered = nil
	}
	return err
}

func (s *tlsSocket) hasBuffered() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.buffered) > 0
}

// flushBlocking waits until the buffered output is written, or the write deadline passes.
func (s *tlsSocket) flushBlocking() error {
	err := s.flush()
	if !errors.Is(err, ErrAgain) {
		return err
	}
	ended := s.raw.Write(func(uintptr) bool {
		err = s.flush()
		return !errors.Is(err, ErrAgain)
	})
	if ended != nil {
		return ended
	}
	return err
}
