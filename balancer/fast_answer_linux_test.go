package balancer

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/balancer/settings"
)

// streamFramings are the ways in which a server may begin and end a body of that size.
var streamFramings = map[string]func(size int) (begin, end string){
	"a length": func(size int) (string, string) {
		return fmt.Sprintf("HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n", size), ""
	},
	"chunks": func(size int) (string, string) { return fmt.Sprintf("%s%x\r\n", chunkedHead, size), "\r\n0\r\n\r\n" },
}

func forEachStreamFraming(t *testing.T, test func(t *testing.T, framing func(int) (string, string))) {
	t.Helper()
	needsFastPath(t)
	for name, framing := range streamFramings {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, framing)
		})
	}
}

// halfStream is a response in a loop, of which the client has read the half that the server has sent.
type halfStream struct {
	*testBalancer
	server *fakeComet
	conn   net.Conn // the server's end
	body   io.Reader
	rest   string
}

func beginHalfStream(t *testing.T, cfg Config, framing func(int) (string, string)) *halfStream {
	const half = 100_000
	begin, end := framing(2 * half)
	conns := make(chan net.Conn, 1)
	s := &halfStream{rest: strings.Repeat("x", half) + end}
	s.server = newFakeComet(t, "a", func(w http.ResponseWriter, _ *http.Request) {
		conn, _ := hijack(w)
		io.WriteString(conn, begin+strings.Repeat("x", half))
		conns <- conn
	})
	s.testBalancer = startWithComets(t, cfg, s.server)
	s.body = newPageClient(t, s.connection()).begin(rawPage).Body
	if _, err := io.CopyN(io.Discard, s.body, half); err != nil {
		t.Fatal(err)
	}
	s.conn = <-conns
	t.Cleanup(func() { s.conn.Close() })
	s.untilFast("a loop relays the stream", (*fastConn).isStreaming)
	return s
}

func (s *halfStream) mustEndWhole() {
	s.t.Helper()
	go io.WriteString(s.conn, s.rest)
	if _, err := io.Copy(io.Discard, s.body); err != nil {
		s.t.Errorf("the stream was cut: %v", err)
	}
	s.waitUntilUnloaded()
}

func (s *halfStream) mustLookCut() {
	s.t.Helper()
	if _, err := io.Copy(io.Discard, s.body); err == nil || os.IsTimeout(err) {
		s.t.Errorf("the stream ends with %v, want it cut", err)
	}
	s.waitUntilUnloaded()
	if n := resourcesOf(s.comet(s.server)).pool.NumConns(); n != 0 {
		s.t.Errorf("%d connections to the server are left", n)
	}
}

func (s *halfStream) waitUntilUnloaded() {
	s.t.Helper()
	s.until("the server has no load", func() bool { return s.comet(s.server).Load.Busy.Load() == 0 })
	s.syncLoops()
}

func TestLoopRelaysLongResponsesToASlowClient(t *testing.T) {
	t.Parallel()
	forEachStreamFraming(t, func(t *testing.T, framing func(int) (string, string)) {
		content := make([]byte, 300_000)
		(&endlessBody{}).Read(content)
		begin, end := framing(len(content))
		b := scriptedOne(t, newScriptedComet(t, func(conn *net.TCPConn, _ *bufio.Reader, _ string, _ int) bool {
			_, err := io.WriteString(conn, begin+string(content)+end)
			return err == nil
		}))
		c := newPageClient(t, b.connection())
		b.shrinkSendBuffer()
		for range 2 {
			if got := c.ask(rawPage); got != string(content) {
				t.Fatalf("got %d bytes, want the server's %d", len(got), len(content))
			}
		}
		if answers, idle := b.fastAnswers(), b.forIdleInLoops(func(*upstream.Conn) {}); answers != 2 || idle != 1 {
			t.Errorf("the loops have relayed %d responses, and keep %d connections, want 2 and 1", answers, idle)
		}
	})
}

func TestBytesBehindAStreamReachNoClient(t *testing.T) {
	t.Parallel()
	forEachStreamFraming(t, func(t *testing.T, framing func(int) (string, string)) {
		s := beginHalfStream(t, quickConfig(), framing)
		s.rest += "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"
		s.mustEndWhole()
		s.until("the connection is closed", func() bool { return resourcesOf(s.comet(s.server)).pool.NumConns() == 0 })
	})
}

func TestStreamInALoopIsCutVisibly(t *testing.T) {
	t.Parallel()
	for name, cut := range map[string]func(*halfStream){
		"the server closes":           func(s *halfStream) { s.conn.Close() },
		"the server is lost":          func(s *halfStream) { s.interruptForOutage(s.comet(s.server), upstream.Lost) },
		"its application is given up": func(s *halfStream) { s.interruptApplication(resourcesOf(s.comet(s.server))) },
		"the stop time is over":       func(s *halfStream) { s.fast.closeAll() },
		"the server is silent": func(s *halfStream) {
			s.setLimits(func(l *settings.Limits) { l.ConnectTimeout = 10 * time.Millisecond })
			io.WriteString(s.conn, "x")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			forEachStreamFraming(t, func(t *testing.T, framing func(int) (string, string)) {
				s := beginHalfStream(t, quickConfig(), framing)
				cut(s)
				s.mustLookCut()
			})
		})
	}
}

func TestMalformedChunkCutsAStreamInALoop(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	s := beginHalfStream(t, quickConfig(), streamFramings["chunks"])
	go io.WriteString(s.conn, strings.Replace(s.rest, "\r\n0", "\r\nz", 1))
	s.mustLookCut()
}

func TestStreamInALoopOutlastsAPauseAndCountsAsLoad(t *testing.T) {
	t.Parallel()
	forEachStreamFraming(t, func(t *testing.T, framing func(int) (string, string)) {
		cfg := quickConfig()
		cfg.AccessLog = filepath.Join(t.TempDir(), "access.log")
		s := beginHalfStream(t, cfg, framing)
		s.interruptForOutage(s.comet(s.server), upstream.Paused)
		s.syncLoops()
		s.mustBeConsistent()
		if n := s.comet(s.server).Load.Busy.Load(); n != 1 {
			t.Errorf("the server's load is %d, want the stream", n)
		}
		s.mustEndWhole()
		s.stop()
		if log, err := os.ReadFile(cfg.AccessLog); bytes.Count(log, []byte(":200000")) != 1 {
			t.Errorf("got %q, %v, want one request with all its bytes", log, err)
		}
	})
}

func TestLoopPassesTrailersThatWereNotAnnounced(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	b := startWithComets(t, quickConfig(), newFakeComet(t, "a", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
		w.(http.Flusher).Flush()
	}))
	res := newPageClient(t, b.connection()).begin(rawPage)
	if _, err := io.ReadAll(res.Body); err != nil || res.Trailer.Get("Grpc-Status") != "0" || b.fastAnswers() != 1 {
		t.Errorf("got the trailers %v, %v, and %d responses from a loop", res.Trailer, err, b.fastAnswers())
	}
}

func TestLoopCountsASlowClientUntilItLeaves(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	b, conn := startWithSlowClient(t, quickConfig())
	b.untilFast("the response is being written", writes)
	b.mustBeConsistent()
	conn.Close()
	b.until("the client has left", func() bool { return b.fast.len() == 0 })
	b.mustBeConsistent()
}
