package balancer

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/halleycomet/halley/balancer/internal/eventloop"
	"github.com/halleycomet/halley/balancer/internal/upstream"
)

func uploadHead(size int) string {
	return fmt.Sprintf("POST /upload HTTP/1.1\r\nHost: h\r\nContent-Length: %d\r\n\r\n", size)
}

func rawUploadOf(size int) string { return uploadHead(size) + strings.Repeat("x", size) }

// makeUploadsCommon uses up the new connections that a server's first uploads get.
func (r *testBalancer) makeUploadsCommon() {
	for _, c := range r.fleet.Snapshot().Comets {
		for resourcesOf(c).pool.CountUpload(time.Now()) {
		}
	}
}

func TestOnlyABusySiteReusesConnectionsForUploads(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	b := startWithComets(t, quickConfig(), newFakeComet(t, "a", tellConnection))
	c := newPageClient(t, b.connection())
	send := func() string { return c.ask(rawUploadOf(maxLoopBody)) }
	if first, second := send(), send(); first == second || !strings.HasSuffix(first, fmt.Sprint(" ", maxLoopBody)) {
		t.Errorf("at a quiet site, the server has got %q and %q, want two whole uploads on two connections", first, second)
	}
	b.makeUploadsCommon()
	if first, second := send(), send(); first != second {
		t.Errorf("at a busy site, the server has got %q and %q, want one connection", first, second)
	}
	if got := b.fastAnswers(); got != 4 {
		t.Errorf("the loops have relayed %d uploads, want all 4", got)
	}
}

// A server that has left a body unread may take it for a request.
func TestConnectionOfARareOrRefusedUploadIsNotReused(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	for _, tc := range []struct {
		isCommon     bool
		status, idle int
	}{{false, 200, 0}, {true, 403, 0}, {true, 303, 0}, {true, 200, 1}} {
		b := startWithComets(t, quickConfig(), newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
			io.Copy(io.Discard, r.Body)
			w.WriteHeader(tc.status)
		}))
		if tc.isCommon {
			b.makeUploadsCommon()
		}
		newPageClient(t, b.connection()).ask(rawUploadOf(20_000))
		if idle := b.idleInLoops(); idle != tc.idle {
			t.Errorf("%+v: %d connections are idle", tc, idle)
		}
	}
}

func TestSlowUploadIsStreamed(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	hasBegun := make(chan struct{})
	b := startWithComets(t, quickConfig(), newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		close(hasBegun)
		tellConnection(w, r)
	}))
	c := newPageClient(t, b.connection())
	io.WriteString(c, uploadHead(30_000)+strings.Repeat("x", 10_000))
	select {
	case <-hasBegun:
	case <-time.After(quickConfig().Limits.ReadTimeout / 2):
		t.Fatal("the server has not heard of the upload")
	}
	if got := c.ask(strings.Repeat("x", 20_000)); !strings.HasSuffix(got, " 30000") {
		t.Errorf("the server has got %q, want all", got)
	}
}

// clientWithSmallServerBuffer returns a client whose next upload does not fit into the buffers on the way to the server.
func (r *testBalancer) clientWithSmallServerBuffer() *pageClient {
	r.makeUploadsCommon()
	c := newPageClient(r.t, r.connection())
	c.ask(rawPage)
	r.forIdleInLoops(func(w *upstream.Conn) {
		_ = w.Sock.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_SNDBUF, 1) })
	})
	return c
}

func TestAnswerOfAServerThatStopsReadingIsRelayed(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	b := scriptedOne(t, newScriptedComet(t, func(conn *net.TCPConn, _ *bufio.Reader, _ string, length int) bool {
		io.WriteString(conn, "HTTP/1.1 303 See Other\r\nContent-Length: 0\r\n\r\n")
		if length > 0 {
			<-t.Context().Done()
		}
		return true
	}))
	c := b.clientWithSmallServerBuffer()
	io.WriteString(c, rawUploadOf(maxLoopBody))
	b.untilFast("the wait has ended after the answer", func(c *fastConn) bool {
		if !hasSeenEarlyAnswer(c) {
			return false
		}
		c.cometConn.Ready(nil, eventloop.Expired)
		return true
	})
	if res := c.begin(""); res.StatusCode != http.StatusSeeOther {
		t.Errorf("got %s, want the server's 303", res.Status)
	}
}

func hasSeenEarlyAnswer(c *fastConn) bool {
	if c.cometConn == nil || c.cometConn.State != upstream.ConnSending {
		return false
	}
	seen, _ := c.cometConn.Sock.Peek(0)
	return len(seen) > 0
}

// The upload does not fit into the buffers, so the confirmation comes while the loop is still sending.
func TestLoopFinishesAnUploadThatIsConfirmedEarly(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	mayRead, arrived := make(chan struct{}), make(chan int64, 1)
	b := scriptedOne(t, newScriptedComet(t, func(conn *net.TCPConn, br *bufio.Reader, _ string, length int) bool {
		io.WriteString(conn, "HTTP/1.1 202 Accepted\r\nContent-Length: 2\r\n\r\nok")
		if length > 0 {
			<-mayRead
			n, _ := io.CopyN(io.Discard, br, int64(length))
			arrived <- n
		}
		return true
	}))
	c := b.clientWithSmallServerBuffer()
	io.WriteString(c, rawUploadOf(maxLoopBody))
	b.untilFast("the loop has seen the confirmation", hasSeenEarlyAnswer)
	close(mayRead)
	if body, n := c.ask(""), <-arrived; body != "ok" || n != maxLoopBody {
		t.Errorf("the client has %q, and the server %d of %d bytes", body, n, maxLoopBody)
	}
}

func TestCollectedUploadThatWasReadIsNotResent(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	secure, newSecure := secureComets(t)
	var runs atomic.Int32
	closeAfterUpload := func(w http.ResponseWriter, r *http.Request) {
		if n, _ := io.Copy(io.Discard, r.Body); n > 0 {
			runs.Add(1)
			conn, _ := hijack(w)
			conn.Close()
		}
	}
	for _, server := range []*fakeComet{newFakeComet(t, "a", closeAfterUpload), newSecure("a", closeAfterUpload)} {
		runs.Store(0)
		b := startWithComets(t, secure, server)
		b.makeUploadsCommon()
		c := newPageClient(t, b.connection())
		c.ask(rawPage)
		if res := c.begin(rawUploadOf(20_000)); res.StatusCode != http.StatusBadGateway || runs.Load() != 1 {
			t.Errorf("%s: got %s after %d runs, want 502 after one", server.url(), res.Status, runs.Load())
		}
	}
}

func TestRequestBehindAnUploadIsNoPartOfIt(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	b := startWithComets(t, quickConfig(), newFakeComet(t, "a", tellConnection))
	c := newPageClient(t, b.connection())
	io.WriteString(c, uploadHead(20_000))
	first, second := c.ask(strings.Repeat("x", 20_000)+rawPage), c.ask("")
	if !strings.HasSuffix(first, " 20000") || !strings.HasSuffix(second, " 0") {
		t.Errorf("the server has got %q and %q, want the upload and the page", first, second)
	}
}
