// Package wsconn is a WebSocket that a goroutine reads with blocking calls, and the client's side of the
// opening handshake. It serves the crowd, whose many sockets must be small, and the balancer's own answers.
// Frames are encoded and decoded by package wsframe.
//
// The package starts no goroutine. One goroutine reads a [Conn]; any number may write, and take turns.
// Nothing is compressed, and each message is written as one frame.
// An idle connection holds only its read buffer.
package wsconn

import (
	"bufio"
	"errors"
	"math"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"time"

	"github.com/halleycomet/halley/internal/net/wsframe"
)

// Limits bound the memory of a connection, in bytes.
type Limits struct {
	ReadBuffer int   // held for as long as the connection lives
	MaxMessage int64 // the largest message accepted
}

// Conn is one end of an open WebSocket.
type Conn struct {
	// Fixed after construction.
	conn     net.Conn
	isClient bool

	// Owned by the reading goroutine.
	in      *bufio.Reader
	decoder wsframe.Decoder
	readErr error

	writing  chan struct{} // a lock with a timeout: holds one element during a write
	writeErr error         // guarded by writing
}

// ErrCloseSent is returned by writes that follow a close frame.
var ErrCloseSent = errors.New("a close frame has been sent")

// Server returns the server's end of a connection whose upgrade has been answered.
func Server(conn net.Conn, limits Limits) *Conn { return newConn(conn, limits, false) }

func newConn(conn net.Conn, limits Limits, client bool) *Conn {
	return &Conn{
		conn:     conn,
		isClient: client,
		in:       bufio.NewReaderSize(conn, limits.ReadBuffer),
		decoder:  wsframe.Decoder{Limit: int(min(limits.MaxMessage, math.MaxInt)), Server: client},
		writing:  make(chan struct{}, 1),
	}
}

// Close closes the connection without a close frame. Reads and writes in progress fail.
func (c *Conn) Close() error { return c.conn.Close() }

// WriteClose sends a close frame, with a reason of at most 123 bytes. The peer's answer ends [Conn.Read].
func (c *Conn) WriteClose(code wsframe.Code, reason string, deadline time.Time) error {
	return c.Write(wsframe.OpClose, wsframe.ClosePayload(code, reason), deadline)
}

// Write sends a message or a control frame. If the deadline passes while another write is in progress,
// the connection stays usable. After a failure of the write itself all later ones fail too, since part
// of a frame may have been sent.
func (c *Conn) Write(op byte, payload []byte, deadline time.Time) error {
	if !c.lockWriting(deadline) {
		return os.ErrDeadlineExceeded
	}
	defer func() { <-c.writing }()
	if c.writeErr != nil {
		return c.writeErr
	}
	frame := buffers.Get().(*[]byte)
	defer releaseBuffer(frame)
	if c.isClient {
		*frame = wsframe.AppendMasked(*frame, wsframe.Fin|op, rand.Uint32(), payload)
	} else {
		*frame = wsframe.AppendFrame(*frame, wsframe.Fin|op, payload)
	}
	c.conn.SetWriteDeadline(deadline)
	_, c.writeErr = c.conn.Write(*frame)
	if c.writeErr != nil {
		return c.writeErr
	}
	if op == wsframe.OpClose {
		c.writeErr = ErrCloseSent
	}
	return nil
}

// lockWriting takes the write lock, and reports whether it did so in time.
func (c *Conn) lockWriting(deadline time.Time) bool {
	select {
	case c.writing <- struct{}{}: // the usual case needs no timer
		return true
	default:
	}
	select {
	case c.writing <- struct{}{}:
		return true
	case <-time.After(time.Until(deadline)):
		return false
	}
}

// buffers holds empty buffers, which are borrowed while a frame is read or written.
var buffers = sync.Pool{New: func() any { return new([]byte) }}

func releaseBuffer(buffer *[]byte) {
	if cap(*buffer) <= 2*maxRead {
		*buffer = (*buffer)[:0]
		buffers.Put(buffer)
	}
}
