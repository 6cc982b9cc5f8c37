package balancer

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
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

func TestUploadsThatShareALoopKeepTheirOwnBytes(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	b := startWithComets(t, quickConfig(), newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.Write(body)
	}))
	const half = 10_000
	halfOf := func(client int) string { return strings.Repeat(fmt.Sprintf("%4d", client), half/4) }
	clients := make([]*pageClient, len(b.fast.loops)+1)
	for i := range clients {
		clients[i] = newPageClient(t, b.connection())
		io.WriteString(clients[i], uploadHead(2*half)+halfOf(i))
	}
	b.syncLoops()
	for i, c := range clients {
		if got := c.ask(halfOf(i)); got != halfOf(i)+halfOf(i) {
			t.Errorf("client %d has uploaded %d bytes that begin with %.8q, want %d of its own", i, len(got), got, 2*half)
		}
	}
}

func TestUploadBufferThatIsStillNeededGoesToNoOtherRequest(t *testing.T) {
	t.Parallel()
	for name, handoffOf := range map[string]func([]byte) *handoff{
		"unread": func(p []byte) *handoff { return &handoff{rawRequest: p, unread: p[1:]} },
		"parked": func(p []byte) *handoff { return &handoff{rawRequest: p, parked: &parkedRequest{request: p}} },
	} {
		buffer := new(uploadBuffer)
		handoffOf(buffer[:100]).forgetRequest()
		for range 4 {
			if uploadBuffers.Get().(*uploadBuffer) == buffer {
				t.Errorf("the buffer of a request that is %s was given out, want it kept", name)
			}
		}
	}
}

func TestHandlerTakesOverACollectedUpload(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Trailer", "X-Sum") // Only the handler relays that.
		tellConnection(w, r)
	})
	cfg := quickConfig()
	cfg.AccessLog = filepath.Join(t.TempDir(), "access.log")
	b := startWithComets(t, cfg, a)
	b.syncLoops()
	c := newPageClient(t, b.connection())
	res := c.begin(rawUploadOf(maxLoopBody))
	if body, err := io.ReadAll(res.Body); !strings.HasSuffix(string(body), fmt.Sprint(" ", maxLoopBody)) || res.Close {
		t.Fatalf("got %q, %v (close: %v), want the whole upload confirmed on an open connection", body, err, res.Close)
	}
	if got := c.ask(rawPage); !strings.HasSuffix(got, " 0") || a.requests() != 2 {
		t.Errorf("got %q after %d requests, want the page as the second", got, a.requests())
	}
	c.Close()
	b.stop()
	if log, err := os.ReadFile(cfg.AccessLog); !strings.Contains(string(log), fmt.Sprint(":", maxLoopBody, ",")) {
		t.Errorf("got %q, %v, want the upload with all its bytes", log, err)
	}
}

func TestLoopRelaysAFormUnlessBytesFollow(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	const form = "--b\r\nContent-Disposition: form-data; name=a\r\n\r\n1\r\n--b--\r\n"
	for body, want := range map[string]int{form: 1, form + "GET": 0} {
		b := startWithComets(t, quickConfig(), newFakeComet(t, "a", tellConnection))
		b.syncLoops()
		newPageClient(t, b.connection()).ask(fmt.Sprintf(
			"POST /form HTTP/1.1\r\nHost: h\r\nContent-Type: multipart/form-data; boundary=b\r\nContent-Length: %d\r\n\r\n%s", len(body), body))
		if got := b.fastAnswers(); got != want {
			t.Errorf("%q: the loops have relayed %d responses, want %d", body, got, want)
		}
	}
}
