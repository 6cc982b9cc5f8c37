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

	"github.com/halleycomet/halley/internal/net/tcpinfo"
	"github.com/valyala/fasthttp"
)

// poll is a connection for HTTP requests, one after the other. It is reopened if the server has closed it
// cleanly, or may have closed it meanwhile.
type poll struct {
	// fixed
	d       *Dialer
	ctx     context.Context
	client  int
	cookies *Jar

	// owned by the one goroutine that sends and receives
	rested time.Time // when the last answer came; zero: the connection takes no further request
	first  [1]byte   // of an answer

	mu   sync.Mutex
	conn net.Conn  // guarded by mu, for Close; nil before the first request
	gone bool      // guarded by mu: Close was called
	at   time.Time // guarded by mu: the deadline
}

// trusted is how long an idle connection is assumed to stay open. Node closes after five seconds.
const trusted = time.Second

// StatusError is an HTTP status that no Bayeux answer has.
type StatusError int

func (e StatusError) Error() string { return fmt.Sprintf("HTTP status %d", int(e)) }

func (p *poll) Send(request []byte) error {
	if p.rested.IsZero() || time.Since(p.rested) > trusted || !open(p.current()) {
		if err := p.reopen(); err != nil {
			return err
		}
	}
	text := Text()
	defer Release(text)
	b := append(*text, p.d.head...)
	if origin := p.d.origin(p.client); origin != "" {
		b = append(b, "X-Forwarded-For: "...)
		b = append(b, origin...)
		b = append(b, "\r\n"...)
	}
	if cookies := p.cookies.merge(p.d.header.Get("Cookie")); cookies != "" {
		b = append(b, "Cookie: "...)
		b = append(b, cookies...)
		b = append(b, "\r\n"...)
	}
	b = append(b, "Content-Length: "...)
	b = strconv.AppendInt(b, int64(len(request)), 10)
	b = append(b, "\r\n\r\n"...)
	b = append(b, request...)
	*text = b
	conn := p.current()
	if err := conn.SetWriteDeadline(time.Now().Add(p.d.timeout)); err != nil {
		return err
	}
	if _, err := conn.Write(b); err != nil {
		p.rested = time.Time{}
		return err
	}
	return nil
}

// open reports whether an idle connection is still open. Browsers and Node notice a close at once. A client
// that wrote to a closed connection could not know whether its request was read.
func open(conn net.Conn) bool {
	if over, ok := conn.(*tls.Conn); ok {
		conn = over.NetConn()
	}
	sock, ok := conn.(syscall.Conn)
	if !ok {
		return true
	}
	raw, err := sock.SyscallConn()
	return err == nil && tcpinfo.Quiet(raw)
}

func (p *poll) current() net.Conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.conn
}

// reopen replaces the connection with a new one.
func (p *poll) reopen() error {
	conn, err := p.d.from(p.ctx, p.client)
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.conn != nil {
		p.conn.Close()
	}
	if p.gone {
		conn.Close()
		return net.ErrClosed
	}
	p.conn = conn
	if err := conn.SetReadDeadline(p.at); err != nil {
		return err
	}
	p.rested = time.Now()
	return nil
}

// readers are lent to the connections on which an answer has begun.
var readers = sync.Pool{New: func() any { return bufio.NewReaderSize(nil, 4096) }}

// errNoRequest means that Receive was called before Send.
var errNoRequest = errors.New("no request was sent")

func (p *poll) Receive() (*[]byte, error) {
	conn := p.current()
	if conn == nil {
		return nil, errNoRequest
	}
	p.rested = time.Time{} // until the whole answer has been read
	// Wait with a one-byte read, so that an idle client has no buffer and a shallow stack.
	if n, err := conn.Read(p.first[:]); n == 0 {
		return nil, cmp.Or(err, io.ErrNoProgress)
	}
	return p.answer(conn)
}

// answer reads an answer whose first byte is in p.first.
func (p *poll) answer(conn net.Conn) (*[]byte, error) {
	reader := readers.Get().(*bufio.Reader)
	defer readers.Put(reader)
	reader.Reset(io.MultiReader(bytes.NewReader(p.first[:]), conn))
	answer := fasthttp.AcquireResponse()
	defer fasthttp.ReleaseResponse(answer)
	if err := answer.ReadLimitBody(reader, maxAnswer); err != nil {
		return nil, err
	}
	p.rested = time.Now()
	if answer.ConnectionClose() || reader.Buffered() > 0 {
		p.rested = time.Time{}
	}
	for _, line := range answer.Header.Cookies() {
		p.cookies.keep(string(line))
	}
	if code := answer.StatusCode(); code != fasthttp.StatusOK {
		if moved := p.d.redirected(code, string(answer.Header.Peek(fasthttp.HeaderLocation))); moved != nil {
			return nil, moved
		}
		return nil, StatusError(code)
	}
	text := Text()
	*text = append(*text, bytes.TrimSpace(answer.Body())...)
	return text, nil
}

func (p *poll) Deadline(t time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.at = t
	if p.conn != nil {
		_ = p.conn.SetReadDeadline(t) // the next read reports a closed connection
	}
}

func (p *poll) Duplex() bool { return false }

func (p *poll) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.gone = true
	if p.conn != nil {
		p.conn.Close()
	}
}

func (p *poll) Beside(ctx context.Context) Link {
	return &poll{d: p.d, ctx: ctx, client: p.client, cookies: p.cookies}
}
