package crowd

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/internal/net/tcpinfo"
)

// pollLink is a connection for HTTP requests, one after the other. It is reopened if the server has closed it
// cleanly, or may have closed it meanwhile.
type pollLink struct {
	// fixed
	d       *Dialer
	ctx     context.Context
	client  int
	cookies *Jar

	// owned by the one goroutine that sends and receives
	idleSince time.Time // when the last answer came; zero: the connection takes no further request
	first     [1]byte   // of an answer

	mu       sync.Mutex
	conn     net.Conn  // guarded by mu, for Close; nil before the first request
	closed   bool      // guarded by mu: Close was called
	deadline time.Time // guarded by mu: the deadline
}

// maxIdleTime is how long an idle connection is assumed to stay open. Node closes after five seconds.
const maxIdleTime = time.Second

// StatusError is an HTTP status that no Bayeux answer has.
type StatusError int

func (e StatusError) Error() string { return fmt.Sprintf("HTTP status %d", int(e)) }

func (p *pollLink) Send(request []byte) error {
	if p.idleSince.IsZero() || time.Since(p.idleSince) > maxIdleTime || !isStillOpen(p.currentConn()) {
		if err := p.reopen(); err != nil {
			return err
		}
	}
	text := NewBuffer()
	defer ReleaseBuffer(text)
	b := append(*text, p.d.head...)
	if origin := p.d.forwardedFor(p.client); origin != "" {
		b = append(b, "X-Forwarded-For: "...)
		b = append(b, origin...)
		b = append(b, "\r\n"...)
	}
	if cookies := p.cookies.cookieHeader(p.d.header.Get("Cookie")); cookies != "" {
		b = append(b, "Cookie: "...)
		b = append(b, cookies...)
		b = append(b, "\r\n"...)
	}
	if token := p.cookies.csrfHeaderValue(); token != "" {
		b = append(b, csrfHeader+": "+token+"\r\n"...)
	}
	b = append(b, "Content-Length: "...)
	b = strconv.AppendInt(b, int64(len(request)), 10)
	b = append(b, "\r\n\r\n"...)
	b = append(b, request...)
	*text = b
	conn := p.currentConn()
	if err := conn.SetWriteDeadline(time.Now().Add(p.d.timeout)); err != nil {
		return err
	}
	if _, err := conn.Write(b); err != nil {
		p.idleSince = time.Time{}
		return err
	}
	return nil
}

// isStillOpen reports whether an idle connection is still open. Browsers and Node notice a close at once. A client
// that wrote to a closed connection could not know whether its request was read.
func isStillOpen(conn net.Conn) bool {
	if over, ok := conn.(*tls.Conn); ok {
		conn = over.NetConn()
	}
	sock, ok := conn.(syscall.Conn)
	if !ok {
		return true
	}
	raw, err := sock.SyscallConn()
	return err == nil && tcpinfo.IsOpenAndIdle(raw)
}

func (p *pollLink) currentConn() net.Conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.conn
}

// reopen replaces the connection with a new one.
func (p *pollLink) reopen() error {
	conn, err := p.d.dialAs(p.ctx, p.client)
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.conn != nil {
		p.conn.Close()
	}
	if p.closed {
		conn.Close()
		return net.ErrClosed
	}
	p.conn = conn
	if err := conn.SetReadDeadline(p.deadline); err != nil {
		return err
	}
	p.idleSince = time.Now()
	return nil
}

// readers are lent to the connections on which an answer has begun.
var readers = sync.Pool{New: func() any { return bufio.NewReaderSize(nil, 4096) }}

// errNoRequest means that Receive was called before Send.
var errNoRequest = errors.New("no request was sent")

func (p *pollLink) Receive() (*[]byte, error) {
	conn := p.currentConn()
	if conn == nil {
		return nil, errNoRequest
	}
	p.idleSince = time.Time{} // until the whole answer has been read
	// Wait with a one-byte read, so that an idle client has no buffer and a shallow stack.
	if n, err := conn.Read(p.first[:]); n == 0 {
		return nil, cmp.Or(err, io.ErrNoProgress)
	}
	return p.readResponse(conn)
}

// readResponse reads an answer whose first byte is in p.first.
func (p *pollLink) readResponse(conn net.Conn) (*[]byte, error) {
	reader := readers.Get().(*bufio.Reader)
	defer readers.Put(reader)
	reader.Reset(io.MultiReader(bytes.NewReader(p.first[:]), conn))
	answer := fasthttp.AcquireResponse()
	defer fasthttp.ReleaseResponse(answer)
	if err := answer.ReadLimitBody(reader, maxAnswer); err != nil {
		return nil, err
	}
	p.idleSince = time.Now()
	if answer.ConnectionClose() || reader.Buffered() > 0 {
		p.idleSince = time.Time{}
	}
	for _, line := range answer.Header.Cookies() {
		p.cookies.storeCookie(string(line))
	}
	if code := answer.StatusCode(); code != fasthttp.StatusOK {
		if moved := p.d.redirectError(code, string(answer.Header.Peek(fasthttp.HeaderLocation))); moved != nil {
			return nil, moved
		}
		return nil, StatusError(code)
	}
	text := NewBuffer()
	*text = append(*text, bytes.TrimSpace(answer.Body())...)
	return text, nil
}

func (p *pollLink) SetDeadline(t time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.deadline = t
	if p.conn != nil {
		_ = p.conn.SetReadDeadline(t) // the next read reports a closed connection
	}
}

func (p *pollLink) Duplex() bool { return false }

func (p *pollLink) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	if p.conn != nil {
		p.conn.Close()
	}
}

func (p *pollLink) ForSending(ctx context.Context) Link {
	return &pollLink{d: p.d, ctx: ctx, client: p.client, cookies: p.cookies}
}
