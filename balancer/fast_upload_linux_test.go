package balancer

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/halleycomet/halley/balancer/internal/room"
	"github.com/halleycomet/halley/balancer/internal/upstream"
)

func rawUploadOf(size int) string { return uploadHead(size) + strings.Repeat("x", size) }

// The event loops cannot run in virtual time.
func TestCollectedUploadWaitsUntilTheServerAsks(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	for _, size := range []int{20_000, maxLoopBody} {
		body := numberedBody(size)
		for _, r := range reactions {
			t.Run(fmt.Sprint(size, "/", r.name), func(t *testing.T) {
				t.Parallel()
				s := r.try(t, uploadHead(size)+body, body)
				s.until("the buffer is given back", func() bool { return s.bodies.total.Used() == 0 })
			})
		}
	}
}

func TestLoopsRelayUploadsOnOneConnection(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	s := startUploadSite(t, false, servedUpload.accept)
	s.syncLoops()
	fillsBuffer := room.SmallBody - len(uploadHead(room.SmallBody))
	var want []string
	for _, size := range []int{maxBufferedBody + 1, fillsBuffer - 1, fillsBuffer, fillsBuffer + 1, maxLoopBody} {
		want = append(want, numberedBody(size))
		s.send(uploadHead(size) + numberedBody(size))
	}
	heads, bodies, _ := s.server.seen()
	if isSlow := s.scrape("lane_exits_total", "reason=large") > 0; isSlow {
		t.Skip("the machine was too busy for a loop to collect an upload in time")
	}
	if !slices.Equal(bodies, want) || heads[0].conn != heads[len(heads)-1].conn || s.fastAnswers() != len(want) {
		t.Errorf("the loops have relayed %d uploads with the heads %+v, want %d whole ones on one connection", s.fastAnswers(), heads, len(want))
	}
}

func TestRequestBehindAFullBufferIsServed(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	s := startUploadSite(t, false, servedUpload.accept)
	s.send(rawUploadOf(room.SmallBody-len(uploadHead(room.SmallBody))) + rawPage)
	if status, _ := s.send(""); status != http.StatusOK {
		t.Errorf("got the status %d, want 200", status)
	}
}

func TestCollectedUploadTakesRoomOrIsStreamed(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	s := startUploadSite(t, false, servedUpload.accept)
	total := s.bodies.total
	s.syncLoops()
	leaver := s.connection()
	io.WriteString(leaver, rawUploadOf(200_000)[:100_000])
	s.until("the upload has taken room, or was too slow", func() bool {
		return total.Used() == room.LoanSize || s.scrape("lane_exits_total", "reason=large") > 0
	})
	leaver.Close()
	s.until("the room is free", func() bool { return total.Used() == 0 })

	others := total.NewClaim()
	others.Overdraw(maxBodyRoom)
	defer others.Release()
	if status, _ := s.send(rawUploadOf(200_000)); status != http.StatusOK || s.fastAnswers() > 0 {
		t.Errorf("without room, got the status %d and %d responses from the loops, want 200 from the handler", status, s.fastAnswers())
	}
}

// The server reads on only when it has got rid of a long response, so the balancer must read and write at the same time.
func TestCollectedUploadGoesOnDuringItsResponse(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	const responseSize = 16 << 20
	s := startUploadSite(t, false, func(u servedUpload) {
		u.ask()
		var first [1]byte
		io.ReadFull(u.body, first[:])
		u.say(fmt.Sprintf("HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s", responseSize+1, strings.Repeat("r", responseSize)))
		u.read()
		u.say("r")
	})
	s.syncLoops()
	s.leaveIdleConn()
	s.forIdleInLoops(func(w *upstream.Conn) {
		_ = w.Sock.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_SNDBUF, 1) })
	})
	body := numberedBody(maxLoopBody)
	_, response := s.send(uploadHead(len(body)) + body)
	if _, bodies, _ := s.server.seen(); len(response) != responseSize+1 || !slices.Equal(bodies, []string{body[1:]}) {
		t.Errorf("got %d bytes of the response and %d bodies, want both whole", len(response), len(bodies))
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
