package balancer

import (
	"bufio"
	"encoding/json"
	"io"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/balancer/internal/eventloop"
	"github.com/halleycomet/halley/internal/net/accept"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestUpgradeWithABodyReachesNoServer(t *testing.T) {
	t.Parallel()
	server := newFakeComet(t, "a", echoSocket)
	b := startWithComets(t, quickConfig(), server)
	for _, rest := range []string{"Content-Length: 2\r\n\r\n[]", "Transfer-Encoding: chunked\r\n\r\n2\r\n[]\r\n0\r\n\r\n"} {
		client := b.connection()
		io.WriteString(client, plainUpgrade+rest)
		mustRead(t, client, "HTTP/1.1 400 ")
		client.Close()
	}
	if n := server.requests(); n != 0 {
		t.Errorf("the server got %d requests, want none", n)
	}
}

func TestUpgradeToAnotherProtocolOpensNoTunnel(t *testing.T) {
	t.Parallel()
	b := startWithComets(t, quickConfig(), newFakeComet(t, "a", func(_ http.ResponseWriter, r *http.Request) {
		if got := r.Header.Get("Upgrade"); got != "" {
			t.Errorf("the server was asked to upgrade to %q, want a plain request", got)
		}
	}))
	client := b.connection()
	io.WriteString(client, strings.Replace(plainUpgrade, "websocket", "h2c", 1)+"\r\n")
	mustRead(t, client, "HTTP/1.1 200 ")
}

// An upgrade can begin the login of its connection, and needs no credentials after that login.
func TestUpgradesShareTheLoginOfTheirConnection(t *testing.T) {
	t.Parallel()
	b := startWithComets(t, quickConfig(), newFakeComet(t, "a", connLogins(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") != "" {
			echoSocket(w, r)
		}
	})))
	client := b.connection()
	wantUser(t, client, plainUpgrade+"\r\n", "NTLM hello", "")
	wantUser(t, client, browserRequest, "NTLM ann", "ann")
	io.WriteString(client, plainUpgrade+"\r\n")
	mustRead(t, client, "HTTP/1.1 101 ")
}

func TestUpgradeOverTLSIsForwardedAsHTTPS(t *testing.T) {
	t.Parallel()
	s := startOverTLS(t, quickConfig(), newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		if got := r.Header.Get("X-Forwarded-Proto"); got != "https" {
			t.Errorf("the server was told the scheme %q, want https", got)
		}
		echoSocket(w, r)
	}))
	s.syncLoops()
	dialer := websocket.Dialer{NetDialContext: testenv.Dialer(t), TLSClientConfig: s.client}
	conn, _, err := dialer.Dial("wss://"+s.addr+"/cometd", nil)
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
}

// The records of an upgrade are the same whether its loop opens a tunnel or the handler relays a refusal.
func TestUpgradeKeepsItsIDAndItsTimes(t *testing.T) {
	t.Parallel()
	for name, respond := range map[string]http.HandlerFunc{"accepted": echoSocket, "refused": http.NotFound} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := quickConfig()
			cfg.RequestIDHeader = "X-Request-Id"
			cfg.AccessLog = filepath.Join(t.TempDir(), "access.log")
			ids := make(chan string, 1)
			b := startWithComets(t, cfg, newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
				ids <- r.Header.Get("X-Request-Id")
				respond(w, r)
			}))
			began := time.Now()
			client := b.connection()
			io.WriteString(client, plainUpgrade+"\r\n")
			res, _ := httpAnswer(t, bufio.NewReader(client))
			if got, want := res.Header.Get("X-Request-Id"), testenv.Receive(t, 20*time.Second, "the upgrade", ids); got != want {
				t.Errorf("the client got the ID %q, and the server %q", got, want)
			}
			client.Close()
			b.stop()
			if n := b.scrape("held"); n != 0 {
				t.Errorf("%v requests still count as waiting for a response, want none", n)
			}
			line, err := os.ReadFile(cfg.AccessLog)
			if err != nil {
				t.Fatal(err)
			}
			var entry struct{ Waited, Seconds float64 }
			if err := json.Unmarshal(line, &entry); err != nil || entry.Waited <= 0 || entry.Seconds > (time.Since(began)+time.Minute).Seconds() {
				t.Errorf("logged %s (%v), want one entry with the wait and the duration", line, err)
			}
		})
	}
}

// startWithHangingUpgrade returns once a server has an upgrade that it never answers. The channel tells when that is given up.
func startWithHangingUpgrade(t *testing.T) (*testBalancer, <-chan struct{}) {
	t.Helper()
	needsFastPath(t)
	cfg := quickConfig()
	cfg.Limits.UpstreamTimeout = time.Hour
	cfg.StopTime = time.Millisecond
	arrivals := make(chan (<-chan struct{}), maxCometsTried)
	b := startWithComets(t, cfg, newFakeComet(t, "a", func(_ http.ResponseWriter, r *http.Request) {
		arrivals <- r.Context().Done()
		select {
		case <-r.Context().Done():
		case <-t.Context().Done():
		}
	}))
	io.WriteString(b.connection(), plainUpgrade+"\r\n")
	return b, testenv.Receive(t, 20*time.Second, "the upgrade", arrivals)
}

// An idle connection would be closed to make room for another.
func TestUpgradeInProgressIsNotIdle(t *testing.T) {
	t.Parallel()
	b, _ := startWithHangingUpgrade(t)
	b.clients.mu.Lock()
	defer b.clients.mu.Unlock()
	for conn := range b.clients.set {
		if clientConnOf(conn).idleSince.Load() != 0 {
			t.Error("the connection counts as idle while the server has its upgrade")
		}
	}
}

func TestEndOfTheStopTimeInterruptsAnUpgrade(t *testing.T) {
	t.Parallel()
	b, givenUp := startWithHangingUpgrade(t)
	b.closeRemainingClients()
	testenv.Receive(t, 20*time.Second, "the end of the upgrade", givenUp)
}

func TestExclusiveListenerIsBareOnlyWithoutTLS(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	b, err := New(quickConfig(), gossipOf())
	if err != nil {
		t.Fatal(err)
	}
	addCertificate(t, b)
	for _, isTLS := range []bool{false, true} {
		a, err := b.newAcceptor(Listener{Listener: accept.MarkExclusive(testenv.Listen(t)), TLS: isTLS})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { a.ln.Close() })
		testenv.Dial(t, a.Addr().String())
		conn, err := a.ln.Accept()
		if err != nil {
			t.Fatal(err)
		}
		conn.Close()
		if _, isBare := conn.(*eventloop.BareConn); isBare == isTLS {
			t.Errorf("with TLS set to %v, the listener accepted a %T", isTLS, conn)
		}
	}
}

func TestUpgradeWhoseLoopEndsLeavesNothingBehind(t *testing.T) {
	t.Parallel()
	b, _ := startWithHangingUpgrade(t)
	at := resourcesOf(b.fleet.Snapshot().Comets[0])
	b.inLoops(func(l *fastLoop) {
		if w := l.poolFor(at.pool).First; w != nil {
			w.Ready(&w.Sock, eventloop.Ended)
		}
	})
	if places, permits, clients := at.upgrades.Status().Held, at.permits.Conns(), b.clients.len(); places != 0 || permits != 0 || clients != 0 {
		t.Errorf("%d places, %d permits and %d clients are left, want none", places, permits, clients)
	}
}

func TestRedirectedUpgradeReachesNoServer(t *testing.T) {
	t.Parallel()
	plainOnly(t, "nothing is redirected")
	cfg := quickConfig()
	cfg.TLS.RedirectPort = 8443
	client := startWithComets(t, cfg, newFakeComet(t, "a", echoSocket)).connection()
	io.WriteString(client, plainUpgrade+"\r\n")
	mustRead(t, client, "HTTP/1.1 308 ")
}

// The search for a session can block, which would stall all other clients of a loop.
func TestUpgradeThatLooksForItsSessionLeavesTheLoop(t *testing.T) {
	t.Parallel()
	s := scriptSocket(t, quickConfig(), "")
	s.killComet()
	s.client.Write(clientFrame(connectBody("3", s.second.clientID())))
	s.nextComet()
	if got := s.scrape("lane_exits_total", "reason=moved"); got != 1 {
		t.Errorf("%v repeated upgrades went straight to the handler, want 1", got)
	}
}

// A client that is refused at once would try again at once.
func TestUpgradeAboveTheRateOfItsAddressIsRefusedLate(t *testing.T) {
	t.Parallel()
	cfg := quickConfig()
	cfg.RequestsPerIP = 1
	cfg.Limits.RetryMin, cfg.Limits.RetryMax = 200*time.Millisecond, 200*time.Millisecond
	server := newFakeComet(t, "a", echoSocket)
	b := startWithComets(t, cfg, server)
	for range 1000 {
		b.admission.reserveRequest(b.conf(), netip.MustParseAddr("127.0.0.1"), time.Hour)
	}
	began := time.Now()
	client := b.connection()
	io.WriteString(client, plainUpgrade+"\r\n")
	mustRead(t, client, "HTTP/1.1 ")
	if took := time.Since(began); took < cfg.Limits.RetryMin/2 || server.requests() != 0 {
		t.Errorf("the response took %v and the server got %d requests, want about %v and none", took, server.requests(), cfg.Limits.RetryMin)
	}
}
