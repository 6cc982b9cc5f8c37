package balancer

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/textproto"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/eventloop"
	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/balancer/settings"
	"golang.org/x/sys/unix"
)

// inLoop runs a function in the first event loop, and waits for it.
func (r *testBalancer) inLoop(do func(*fastLoop)) {
	r.t.Helper()
	r.in(r.fast.loops[0], do)
}

// inLoops runs a function in each event loop in turn, and waits for it.
func (r *testBalancer) inLoops(do func(*fastLoop)) {
	r.t.Helper()
	for _, l := range r.fast.loops {
		r.in(l, do)
	}
}

func (r *testBalancer) in(l *fastLoop, do func(*fastLoop)) {
	r.t.Helper()
	done := make(chan struct{})
	r.until("the loop runs", func() bool {
		return l.events.Post(func() {
			defer close(done)
			do(l)
			if err := l.events.ConsistencyCheck(); err != nil {
				r.t.Errorf("the loop is inconsistent: %v", err)
			}
		})
	})
	<-done
}

// untilFast waits until a client connection on the fast path meets a condition.
func (r *testBalancer) untilFast(what string, is func(*fastConn) bool) {
	r.t.Helper()
	r.until(what, func() bool {
		some := false
		r.inLoops(func(l *fastLoop) {
			for c := l.first; c != nil; c = c.next {
				some = some || is(c)
			}
		})
		return some
	})
}

// setLimits changes the limits in force, also those that a reload would keep. It may be called in a loop.
func (r *testBalancer) setLimits(change func(*settings.Limits)) {
	r.t.Helper()
	cfg := r.snapshot().Config
	change(&cfg.Limits)
	next, err := newConfigSnapshot(cfg)
	if err != nil {
		r.t.Error(err)
		return
	}
	r.live.current.Store(next)
}

// dialSmallBuffer is a connection whose client has the smallest buffer.
func (r *testBalancer) dialSmallBuffer() *net.TCPConn {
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

// shrinkSendBuffer gives the one connection on the fast path the smallest buffer on this side.
func (r *testBalancer) shrinkSendBuffer() {
	r.t.Helper()
	r.untilFast("the connection has a small buffer", func(c *fastConn) bool {
		return c.sock.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_SNDBUF, 1) }) == nil
	})
}

// newScriptedComet starts a comet with small buffers. It answers checks, and calls serve after the head of any other
// request. If that returns false, it closes the connection.
func newScriptedComet(t *testing.T, serve func(conn *net.TCPConn, br *bufio.Reader, head string, length int) bool) (url string) {
	t.Helper()
	small := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) error {
		return raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF, 1) })
	}}
	ln, err := small.Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	one := func(conn *net.TCPConn, br *bufio.Reader) bool {
		tp := textproto.NewReader(br)
		line, err := tp.ReadLine()
		if err != nil {
			return false
		}
		header, err := tp.ReadMIMEHeader()
		if err != nil {
			return false
		}
		length, _ := strconv.Atoi(header.Get("Content-Length"))
		if length == len(healthcheck.ConnectBody) {
			if p, err := br.Peek(length); err == nil && bytes.Equal(p, []byte(healthcheck.ConnectBody)) {
				br.Discard(length)
				const unknown = `[{"id":"1","channel":"/meta/connect","successful":false,"error":"402::session_unknown"}]`
				_, err := io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: "+strconv.Itoa(len(unknown))+"\r\n\r\n"+unknown)
				return err == nil
			}
		}
		return serve(conn, br, line, length)
	}
	go func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				conn.SetDeadline(time.Now().Add(60 * time.Second))
				for br := bufio.NewReader(conn); one(conn.(*net.TCPConn), br); {
				}
			}()
		}
	}()
	return "http://" + ln.Addr().String()
}

func scriptedOne(t *testing.T, url string) *testBalancer {
	cfg := quickConfig()
	cfg.Comets = []string{url}
	return runBalancer(t, cfg, nil)
}

// waitReadable blocks the loop until the socket is readable.
func waitReadable(t *testing.T, s *eventloop.Socket) {
	for end := time.Now().Add(20 * time.Second); s.Quiet(); {
		if time.Now().After(end) {
			t.Error("nothing has come")
			return
		}
	}
}

// forIdleInLoops calls f with each idle connection that the loops have to a server, and returns their number.
func (r *testBalancer) forIdleInLoops(f func(*upstream.Conn)) (n int) {
	r.t.Helper()
	r.inLoops(func(l *fastLoop) {
		for _, p := range l.pools {
			for _, w := range p.Idle {
				f(w)
				n++
			}
		}
	})
	return n
}

// pageClient is one connection for application requests.
type pageClient struct {
	net.Conn
	t  *testing.T
	br *bufio.Reader
}

func newPageClient(t *testing.T, conn net.Conn) *pageClient {
	conn.SetDeadline(time.Now().Add(20 * time.Second))
	return &pageClient{Conn: conn, t: t, br: bufio.NewReader(conn)}
}

// ask sends a request, and returns the whole body of the response.
func (c *pageClient) ask(request string) string {
	c.t.Helper()
	io.WriteString(c, request)
	_, body := httpAnswer(c.t, c.br)
	return body
}

// begin sends a request, and reads only the head of the response.
func (c *pageClient) begin(request string) *http.Response {
	c.t.Helper()
	io.WriteString(c, request)
	res, err := http.ReadResponse(c.br, nil)
	if err != nil {
		c.t.Fatal(err)
	}
	return res
}

// tellConnection responds with the address from which the request has come, and the length of its body.
func tellConnection(w http.ResponseWriter, r *http.Request) {
	n, _ := io.Copy(io.Discard, r.Body)
	fmt.Fprint(w, r.RemoteAddr, " ", n)
}
