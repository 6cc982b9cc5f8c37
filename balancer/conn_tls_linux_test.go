package balancer

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/fasthttp/websocket"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// Over TLS, ordinary requests take the fast path and get the TLS-related headers. Others go to the server, and their
// connections return.
func TestFastPathOverTLS(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		fmt.Fprintf(w, "%s %s", r.Method, r.Header.Get("X-Forwarded-Proto"))
	})
	cfg := quickConfig()
	cfg.TLS.HSTS = time.Hour
	s := startOverTLS(t, cfg, a)
	s.syncLoops()
	conn := s.open()
	br := bufio.NewReader(conn)
	for i, request := range []string{rawRequest(publishBody("1", "x")), "GET /cometd HTTP/1.1\r\nHost: h\r\n\r\n", rawRequest(publishBody("2", "x"))} {
		if _, err := io.WriteString(conn, request); err != nil {
			t.Fatal(err)
		}
		res, body := httpAnswer(t, br)
		if method, _, _ := strings.Cut(request, " "); body != method+" https" {
			t.Errorf("the comet was told %q", body)
		}
		if got := res.Header["Strict-Transport-Security"]; len(got) != 1 || got[0] != "max-age=3600" {
			t.Errorf("the client was told %q", got)
		}
		if want := (i + 2) / 2; s.fastAnswers() != want {
			t.Errorf("after %d requests %d were answered by the event loop, want %d", i+1, s.fastAnswers(), want)
		}
	}
	s.untilFast("the connection is back", func(c *fastConn) bool { return c.state == clientIdle })
}

// A WebSocket over TLS is carried by an event loop, with what its client said early.
func TestTunnelOverTLSInALoop(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	s := startOverTLS(t, quickConfig(), newFakeComet(t, "a", echoSocket))
	s.syncLoops()
	dialer := websocket.Dialer{NetDialContext: testenv.Dialer(t), TLSClientConfig: s.client}
	conn, _, err := dialer.Dial("wss://"+s.addr+"/cometd", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, size := range []int{1, 1000, 100_000} {
		if err := echoes(conn, strings.Repeat("x", size)); err != nil {
			t.Errorf("%d bytes: %v", size, err)
		}
	}
	if carried := s.currentDriver(); carried != inLoop {
		t.Errorf("it is carried by %v", carried)
	}
}

// write-timeout also applies over TLS.
func TestWriteTimeoutOverTLS(t *testing.T) {
	testenv.NeedRealTime(t)
	needsFastPath(t)
	a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Length", fmt.Sprint(upstream.MaxLoopAnswer-1024))
		w.Write(make([]byte, upstream.MaxLoopAnswer-1024))
	})
	cfg := quickConfig()
	cfg.Limits.WriteTimeout = 50 * time.Millisecond
	s := startOverTLS(t, cfg, a)
	s.syncLoops()
	conn := tls.Client(s.dialSmallBuffer(), s.client)
	if err := conn.Handshake(); err != nil {
		t.Fatal(err)
	}
	s.shrinkSendBuffer()
	if _, err := io.WriteString(conn, rawRequest(publishBody("1", "x"))); err != nil {
		t.Fatal(err)
	}
	s.until("it is hung up on", func() bool { return s.fastAnswers() == 1 && s.fast.len() == 0 })
}

// A partial answer is relayed at once over TLS too.
func TestAnswerIsNotHeldBackOverTLS(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		more := make(chan struct{})
		a := newFakeComet(t, "a", func(w http.ResponseWriter, _ *http.Request) {
			const all = 100_000 // too long to be collected
			w.Header().Set("Content-Length", fmt.Sprint(all))
			io.WriteString(w, "at once")
			_ = http.NewResponseController(w).Flush()
			<-more
			w.Write(make([]byte, all-len("at once")))
		})
		s := startOverTLS(t, quickConfig(), a)
		conn := s.open(func(c *tls.Config) { c.MinVersion = tls.VersionTLS13 })
		io.WriteString(conn, "GET /page HTTP/1.1\r\nHost: h\r\n\r\n")
		res, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			t.Fatal(err)
		}
		first := make([]byte, len("at once"))
		if _, err := io.ReadFull(res.Body, first); err != nil || string(first) != "at once" {
			t.Errorf("read %q: %v", first, err)
		}
		close(more)
		if _, err := io.Copy(io.Discard, res.Body); err != nil && !errors.Is(err, io.EOF) {
			t.Error(err)
		}
	})
}

// A client that takes a little now and then keeps its WebSocket over TLS, too.
func TestSlowTunnelOverTLS(t *testing.T) {
	testenv.NeedRealTime(t)
	t.Parallel()
	needsFastPath(t)
	comets := make(chan net.Conn, 1)
	cfg := quickConfig()
	cfg.Limits.WriteTimeout = 800 * time.Millisecond
	s := startOverTLS(t, cfg, newFakeComet(t, "a", rawSocket(comets)))
	s.syncLoops()
	expectSlowClientIsKept(t, cfg.Limits.WriteTimeout, func() (io.Reader, net.Conn) {
		client := s.open()
		client.NetConn().(*net.TCPConn).SetReadBuffer(16 << 10)
		br, _ := s.upgradeOver(client, "/socket", "", "")
		return br, <-comets
	})
	if carried := s.currentDriver(); carried != inLoop {
		t.Errorf("it is carried by %v", carried)
	}
}
