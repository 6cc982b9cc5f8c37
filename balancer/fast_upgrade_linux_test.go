package balancer

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const (
	plainUpgrade = "GET /cometd HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n" +
		"Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n"
	plainSwitch = "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\r\n"
)

func mustRead(t *testing.T, from io.Reader, want string) {
	t.Helper()
	got := make([]byte, len(want))
	if n, err := io.ReadFull(from, got); string(got) != want {
		t.Fatalf("read %d bytes, %.60q (%v), want %d bytes, %.60q", n, got[:n], err, len(want), want)
	}
}

// Frames can arrive together with the upgrade and with its response, whoever opens the tunnel.
func TestUpgradeLosesNoEarlyFrames(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	fromClient := string(clientFrame(handshakeBody))
	fromServer := string(wsframe.TextFrame(false, []byte(strings.Repeat("x", upstream.MaxHead+1000))))
	for name, c := range map[string]struct {
		request, response string
		wantExits         float64
	}{
		"in the loop":         {request: plainUpgrade + "\r\n", response: plainSwitch},
		"an interim response": {request: plainUpgrade + "\r\n", response: "HTTP/1.1 103 Early Hints\r\n\r\n" + plainSwitch, wantExits: 1},
		"another path":        {request: strings.Replace(plainUpgrade, "cometd", "app", 1) + "\r\n", response: plainSwitch, wantExits: 1},
		"an empty line first": {request: "\r\n" + plainUpgrade + "\r\n", response: plainSwitch, wantExits: 1},
	} {
		t.Run(name, func(t *testing.T) {
			b := startWithComets(t, quickConfig(), newFakeComet(t, "a", func(w http.ResponseWriter, _ *http.Request) {
				conn, buffered := hijack(w)
				defer conn.Close()
				io.WriteString(conn, c.response+fromServer)
				got := make([]byte, len(fromClient))
				io.ReadFull(buffered, got)
				if string(got) == fromClient {
					io.WriteString(conn, fromServer)
				}
				io.Copy(io.Discard, buffered)
			}))
			client := b.connection()
			io.WriteString(client, c.request+fromClient)
			br := bufio.NewReader(client)
			if res, err := http.ReadResponse(br, nil); err != nil || res.StatusCode != http.StatusSwitchingProtocols {
				t.Fatalf("got %v, %v; want a 101", res, err)
			}
			mustRead(t, br, fromServer+fromServer)
			if got := b.scrape("lane_exits_total"); got != c.wantExits {
				t.Errorf("%v requests needed a goroutine, want %v", got, c.wantExits)
			}
		})
	}
}

func TestRepeatedUpgradeNeedsNoGoroutine(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	s := scriptSocket(t, quickConfig(), "")
	s.killComet()
	s.handshakeAtNext()
	if got := s.scrape("lane_exits_total", "reason=moved"); got != 0 {
		t.Errorf("%v repeated upgrades went straight to the handler, want none", got)
	}
}

// The handler relays the refusal. It neither sends the upgrade again nor counts it twice.
func TestUpgradeThatItsServerRefusesLeavesNothingBehind(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	server := newFakeComet(t, "a", func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "log in", http.StatusUnauthorized) })
	b := startWithComets(t, quickConfig(), server)
	client := b.connection()
	io.WriteString(client, plainUpgrade+"\r\n")
	if res, body := httpAnswer(t, bufio.NewReader(client)); res.StatusCode != http.StatusUnauthorized || body != "log in\n" || server.requests() != 1 {
		t.Errorf("got %d %q after %d requests, want the server's refusal after one", res.StatusCode, body, server.requests())
	}
	at := resourcesOf(b.comet(server))
	if places, busy, permits := at.upgrades.Status().Held, b.comet(server).Load.Busy.Load(), at.permits.Conns(); places != 0 || busy != 0 || permits != 0 {
		t.Errorf("%d places, %d requests and %d permits are left, want none", places, busy, permits)
	}
}

func TestHangingUpgradeLeavesAServerThatGoesOutOfService(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	var hasHung atomic.Bool
	server := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		if !hasHung.Swap(true) {
			<-r.Context().Done()
			return
		}
		echoSocket(w, r)
	})
	cfg := quickConfig()
	cfg.Limits.UpstreamTimeout = time.Hour
	b := startWithComets(t, cfg, server)
	client := b.connection()
	io.WriteString(client, plainUpgrade+"\r\n")
	b.until("the server has the upgrade", hasHung.Load)
	b.interruptForOutage(b.comet(server), upstream.OutOfService)
	mustRead(t, client, "HTTP/1.1 101 ")
	if server.requests() != 2 {
		t.Errorf("the upgrade was sent %d times, want 2", server.requests())
	}
}

// An event loop forwards exactly the upgrades that the handler forwards, and with the same head.
func FuzzUpgradeBothWays(f *testing.F) {
	needsFastPath(f)
	for _, header := range []string{
		"Origin: http://b", "Content-Length: 0", "Expect: x", "Host: b", "Connection: close", "Connection: Origin", "X : y", "A: b\r\n c",
		"Transfer-Encoding: identity", "X-Forwarded-For: 10.0.0.1", "Sec-WebSocket-Extensions: permessage-deflate", "Halley-Move: x",
	} {
		f.Add("", header)
	}
	for _, suffix := range []string{"x", "/../a", "?a=%zz", "/\x01", "?\x7f", "#a", " ", "/a://["} {
		f.Add(suffix, "A: b")
	}
	addr := startFuzzBalancer(f, startMirror(f), 0, func(*Balancer) {})
	f.Fuzz(func(t *testing.T, suffix, header string) {
		mustRespondAlike(t, addr, strings.Replace(plainUpgrade, "/cometd", "/cometd"+suffix, 1)+header+"\r\n\r\n")
	})
}

// responseTo returns the status and the body of the first response on a new connection, or nothing.
func responseTo(t *testing.T, addr, request string) string {
	conn := testenv.Dial(t, addr).(*net.TCPConn)
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(20 * time.Second))
	io.WriteString(conn, request)
	conn.CloseWrite()
	res, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return ""
	}
	body, _ := io.ReadAll(res.Body)
	return res.Status + string(body)
}
