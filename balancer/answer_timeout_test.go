package balancer

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

const earlyHint = "HTTP/1.1 103 Early Hints\r\nLink: </a.js>; rel=modulepreload\r\n\r\n"

// The slow part comes byte by byte, and takes longer than the timeout. On real sockets, an event loop collects the plain
// responses, and the handler the others.
func TestUpstreamTimeoutBeginsAgainOnlyForBodies(t *testing.T) {
	t.Parallel()
	const timeout, length = 2 * time.Second, 30
	const head = "HTTP/1.1 200 OK\r\nContent-Length: 30\r\n"
	body := strings.Repeat("*", length)
	for name, c := range map[string]struct {
		atOnce, slowly string
		status         int
	}{
		"a slow body":              {head + "\r\n", body, http.StatusOK},
		"a slow body after a hint": {earlyHint + head + "\r\n", body, http.StatusOK},
		"a stall":                  {head + "\r\n", "*", http.StatusGatewayTimeout},
		"a stall after a hint":     {earlyHint + head + "\r\n", "*", http.StatusGatewayTimeout},
		"a slow head":              {"", head + "\r\n" + body, http.StatusGatewayTimeout},
		"a slow head after a hint": {earlyHint, head + "\r\n" + body, http.StatusGatewayTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				cfg := quickConfig()
				cfg.Limits.UpstreamTimeout = timeout
				server := rawServer(t, func(conn net.Conn, _ int) {
					_, err := io.WriteString(conn, c.atOnce)
					for i := 0; i < len(c.slowly) && err == nil; i++ {
						time.Sleep(timeout / 20)
						_, err = io.WriteString(conn, c.slowly[i:i+1])
					}
					io.Copy(io.Discard, conn)
				})
				b := startWithComets(t, cfg, server)
				if got := b.get("/", b.affinityOf(server)); got.status != c.status {
					t.Errorf("got status %d, want %d", got.status, c.status)
				}
			})
		})
	}
}

func TestOnlyARunawayServerHasTooManyHints(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startWithComets(t, quickConfig(), rawServer(t, func(conn net.Conn, hints int) {
			io.WriteString(conn, strings.Repeat(earlyHint, hints)+lastChunkedHead+starsInChunks)
		}))
		for hints, want := range map[int]int{10_000: http.StatusOK, 10_001: http.StatusBadGateway} {
			if status, _, err := readPage(b.askFor(hints, "HTTP/1.1")); status != want {
				t.Errorf("after %d hints, got status %d and %v, want %d", hints, status, err, want)
			}
		}
	})
}

func TestStalledResponseDoesNotHoldAStop(t *testing.T) {
	t.Parallel()
	const page = "GET / HTTP/1.1\r\nHost: h\r\n\r\n"
	for name, c := range map[string]struct{ request, response string }{
		"a hint":                   {page, earlyHint},
		"a hint before an upgrade": {"GET /cometd HTTP/1.1\r\nHost: h\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\r\n", earlyHint},
		"half a body":              {page, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n*"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				cfg := quickConfig()
				cfg.StopTime = 50 * time.Millisecond
				cfg.Limits.UpstreamTimeout = 2 * time.Minute
				closed := make(chan struct{})
				server := rawServer(t, func(conn net.Conn, _ int) {
					io.WriteString(conn, c.response)
					io.Copy(io.Discard, conn)
					close(closed)
				})
				b := startWithComets(t, cfg, server)
				io.WriteString(b.connection(), c.request)
				b.until("the server has the request", func() bool { return server.requests() == 1 })
				began := time.Now()
				b.stop()
				<-closed
				if took := time.Since(began); took > cfg.Limits.UpstreamTimeout/2 {
					t.Errorf("the request ended after %v, want about the stop time", took)
				}
			})
		})
	}
}
