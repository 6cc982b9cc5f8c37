package balancer

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/upstream"
	"golang.org/x/sys/unix"
)

// slowAnswer is more than the buffers of a slow client hold.
var slowAnswer = strings.Repeat("0123456789abcdef", upstream.MaxLoopAnswer/16-64)

// slowly is a balancer, and a client with small buffers whose answer is being written.
func slowly(t *testing.T, cfg Config) (*running, net.Conn) {
	t.Helper()
	a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Length", fmt.Sprint(len(slowAnswer)))
		io.WriteString(w, slowAnswer)
	})
	b := listing(t, cfg, a)
	conn := b.speaking(b.narrow())
	b.narrowed()
	io.WriteString(conn, rawRequest(publish("1", "x")))
	return b, conn
}

// narrow is a connection whose client has the smallest buffer.
func (r *running) narrow() *net.TCPConn {
	r.t.Helper()
	dialer := net.Dialer{Control: func(_, _ string, raw syscall.RawConn) error {
		return raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF, 1) })
	}}
	conn, err := dialer.Dial("tcp", r.ownAddr())
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(20 * time.Second))
	return conn.(*net.TCPConn)
}

// narrowed gives the one connection on the fast path the smallest buffer on this side.
func (r *running) narrowed() {
	r.t.Helper()
	r.untilFast("the connection has a small buffer", func(c *fastConn) bool {
		return c.sock.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_SNDBUF, 1) }) == nil
	})
}

func writes(c *fastConn) bool { return c.state == clientWrites }

// An answer that its client takes slowly arrives whole, and delays nobody.
func TestFastPathSlowReader(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	b, conn := slowly(t, quick())
	b.untilFast("the answer is being written", writes)
	if got := b.post(publish("2", "x")); got.status != 200 {
		t.Errorf("another client is answered %d", got.status)
	}
	if _, body := httpAnswer(t, bufio.NewReader(conn)); body != slowAnswer {
		t.Errorf("%d bytes arrived, want %d", len(body), len(slowAnswer))
	}
	if b.fastAnswers() != 2 {
		t.Errorf("%d by the lane, want 2", b.fastAnswers())
	}
}

// A client that takes nothing has limits.write-timeout.
func TestFastPathWriteTimeout(t *testing.T) {
	needsFastPath(t)
	cfg := quick()
	cfg.Limits.WriteTimeout = 50 * time.Millisecond
	b, _ := slowly(t, cfg)
	b.until("it is hung up on", func() bool { return b.fastAnswers() == 1 && b.fast.len() == 0 })
}

// It is the silence that is bounded: what a client takes gives it new time.
func TestFastPathWriteTimeoutAnew(t *testing.T) {
	needsFastPath(t)
	cfg := quick()
	cfg.Limits.WriteTimeout = time.Hour
	b, conn := slowly(t, cfg)
	b.untilFast("the answer is being written", writes)
	first := 0
	b.inLoops(func(l *fastLoop) {
		if l.first != nil { // in its loop, so that nothing is written between the two
			first = len(l.first.answer)
			b.setLimits(func(limits *Limits) { limits.WriteTimeout = 50 * time.Millisecond })
		}
	})
	left := func() (n int) {
		b.inLoops(func(l *fastLoop) {
			if l.first != nil {
				n = len(l.first.answer)
			}
		})
		return n
	}
	if over, ok := conn.(*tls.Conn); ok {
		conn = over.NetConn() // TLS would read a whole record at a time
	}
	b.until("it takes some", func() bool {
		conn.Read(make([]byte, 512))
		return left() < first
	})
	b.until("it is hung up on", func() bool { return b.fast.len() == 0 })
}
