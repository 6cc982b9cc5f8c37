package crowd

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/halleycomet/halley/internal/program/redact"
)

// Link is one connection to the server, over which requests (arrays of messages)
// go out and answers come in.
type Link interface {
	// Send writes a request.
	Send(request []byte) error
	// Receive waits for the next answer or frame. The caller passes it to ReleaseBuffer.
	Receive() (*[]byte, error)
	// SetDeadline sets the time at which Receive fails.
	SetDeadline(time.Time)
	// Duplex says whether Send may be called by others while Receive waits, and
	// whether frames come without having been asked for.
	Duplex() bool
	// ForSending returns a link for the same client that can send requests while this one waits for an answer.
	// A duplex link returns itself.
	ForSending(ctx context.Context) Link
	Close()
}

// buffers holds buffers for what is read and written: a client has one only while it has data in transit.
var buffers = sync.Pool{New: func() any { b := make([]byte, 0, 4096); return &b }}

// NewBuffer returns an empty buffer, to be passed to ReleaseBuffer.
func NewBuffer() *[]byte {
	text := buffers.Get().(*[]byte)
	*text = (*text)[:0]
	return text
}

// ReleaseBuffer takes a buffer back.
func ReleaseBuffer(text *[]byte) {
	if cap(*text) <= 1<<20 {
		buffers.Put(text)
	}
}

// maxAnswer bounds one answer or frame.
const maxAnswer = 64 << 20

// ErrorText is the text of an error without the client's own address, which differs
// from client to client, and without the credentials of any URL in it.
func ErrorText(err error) string {
	text := redact.Text(err.Error())
	at := strings.Index(text, "->")
	if at < 0 {
		return text
	}
	from := strings.LastIndexByte(text[:at], ' ')
	return text[:from+1] + text[at+2:]
}
