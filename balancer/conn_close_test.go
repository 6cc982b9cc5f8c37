package balancer

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/internal/net/workerpool"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const longUploadHead = "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 100000000\r\n\r\n"

// redirectingServer sends each user to the login page, and reads the request's body only afterwards.
func redirectingServer(t *testing.T) *fakeComet {
	t.Helper()
	return rawServer(t, func(conn net.Conn, _ int) {
		io.WriteString(conn, "HTTP/1.1 302 Found\r\nConnection: close\r\nLocation: /login\r\nContent-Length: 0\r\n\r\n")
		io.Copy(io.Discard, conn)
	})
}

// beginRefusedUpload returns a connection on which the balancer has responded, and lingers.
func beginRefusedUpload(b *testBalancer) net.Conn {
	b.t.Helper()
	conn := b.dialDirect()
	io.WriteString(conn, longUploadHead+strings.Repeat("*", 20_000))
	if response, err := io.ReadAll(conn); !strings.HasPrefix(string(response), "HTTP/1.1 302") {
		b.t.Fatalf("got %q and %v, want the redirect", response, err)
	}
	return conn
}

// trickle sends a byte every 4 s, that many times or until the connection fails.
func trickle(conn net.Conn, times int) error {
	for range times {
		time.Sleep(4 * time.Second)
		if _, err := io.WriteString(conn, "*"); err != nil {
			return err
		}
	}
	return nil
}

func TestClientThatIsStillSendingGetsItsResponse(t *testing.T) {
	testenv.NeedVirtualTime(t)
	for name, c := range map[string]struct {
		head   string
		status int
	}{
		"the server's redirect": {longUploadHead, http.StatusFound},
		"a chunked upload":      {chunkedUploadHead + "fffff\r\n", http.StatusFound},
		"a long Bayeux request": {strings.Replace(longUploadHead, "/", "/cometd", 1), http.StatusRequestEntityTooLarge},
		"a long head":           {"GET / HTTP/1.1\r\nHost: h\r\nCookie: ", http.StatusRequestHeaderFieldsTooLarge},
		"a malformed head":      {"POST / HTTP/1.1\r\nHost: h\r\nContent-Length: many\r\n\r\n", http.StatusBadRequest},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				server := redirectingServer(t)
				plain := startWithComets(t, DefaultConfig(), server)
				secure := startOverTLS(t, DefaultConfig(), server)
				mustRespondAfterUpload(t, plain.dialDirect(), c.head, c.status)
				mustRespondAfterUpload(t, secure.open(), c.head, c.status)
				mustRespondAfterUpload(t, testenv.Dial(t, secure.addr), c.head, http.StatusBadRequest) // This lacks TLS.
			})
		})
	}
}

func mustRespondAfterUpload(t *testing.T, conn net.Conn, head string, want int) {
	t.Helper()
	conn.SetDeadline(time.Now().Add(time.Minute))
	io.WriteString(conn, head+strings.Repeat("*", 40_000))
	if err := trickle(conn, 7); err != nil {
		t.Fatalf("the upload has failed: %v", err)
	}
	if status, _, err := readPage(conn); status != want {
		t.Errorf("got status %d and %v, want %d", status, err, want)
	}
}

func TestLingeringKeepsItsSlotForALimitedTime(t *testing.T) {
	testenv.NeedVirtualTime(t)
	for name, c := range map[string]struct {
		client func(*testBalancer, net.Conn)
		want   time.Duration
	}{
		"a client that leaves": {func(_ *testBalancer, conn net.Conn) { conn.Close() }, 0},
		"a silent client":      {func(*testBalancer, net.Conn) {}, 5 * time.Second},
		"an endless upload":    {func(_ *testBalancer, conn net.Conn) { trickle(conn, 100) }, 30 * time.Second},
		"a stop": {func(b *testBalancer, conn net.Conn) {
			b.cancel(nil)
			trickle(conn, 100)
		}, 7 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				cfg := DefaultConfig()
				cfg.StopTime = 7 * time.Second
				b := startWithComets(t, cfg, redirectingServer(t))
				conn := beginRefusedUpload(b)
				began := time.Now()
				go c.client(b, conn)
				for b.connLimiter.len() > 0 && time.Since(began) < time.Minute {
					time.Sleep(100 * time.Millisecond)
				}
				if took := time.Since(began).Round(time.Second); took != c.want {
					t.Errorf("the slot was free after %v, want %v", took, c.want)
				}
			})
		})
	}
}

func TestLingeringLocksNobodyOut(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		cfg := DefaultConfig()
		cfg.MaxConns = 1
		b := startWithComets(t, cfg, redirectingServer(t))
		beginRefusedUpload(b)
		time.Sleep(time.Millisecond)
		if status, _, err := readPage(b.askFor(0, "HTTP/1.1")); status != http.StatusFound {
			t.Errorf("the next client got status %d and %v, want the redirect", status, err)
		}
	})
}

// A connection that speaks plain HTTP at a TLS port is spared for its first second, like any whose TLS handshake is in progress.
func TestLingeringSenderDoesNotStayNew(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		cfg := DefaultConfig()
		cfg.MaxConns = 1
		b := startOverTLS(t, cfg, redirectingServer(t))
		sender := testenv.Dial(t, b.addr)
		io.WriteString(sender, longUploadHead)
		for range 8 {
			time.Sleep(evictionAge / 4)
			io.WriteString(sender, "*")
		}
		next := b.open()
		io.WriteString(next, "GET / HTTP/1.1\r\nHost: h\r\n\r\n")
		if status, _, err := readPage(next); status != http.StatusFound {
			t.Errorf("the next client got status %d and %v, want the redirect", status, err)
		}
	})
}

func TestLingeringFreesItsWorkerBeforeItWaits(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		silent, _ := asTCP(testenv.Dial(t, redirectingServer(t).addr))
		var freedAt time.Time
		conn := newClientConn(silent, nil)
		conn.handoff = &handoff{worker: workerpool.Forbidding(func() { freedAt = time.Now() })}
		conn.linger()
		if got := time.Since(freedAt); got != lingerSilence {
			t.Errorf("the worker was freed %v before the end, want %v", got, lingerSilence)
		}
	})
}

// Between two reads, a forced close must leave the server's connection alone, which may be back in its pool. So the next read must fail by itself.
func TestForcedCloseBetweenTwoReadsEndsTheResponse(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		server := newFakeComet(t, "a", answerOK)
		b := startWithComets(t, quickConfig(), server)
		conn, failed := resourcesOf(b.comet(server)).pool.Get(upstream.Origin{}, true, time.Minute)
		if failed != nil {
			t.Fatal(failed)
		}
		defer conn.Close()
		io.WriteString(conn.Conn, "GET / HTTP/1.1\r\nHost: h\r\n\r\n")
		source := answerSource{client: &clientConn{}, server: conn}
		if _, err := source.Read(make([]byte, 1)); err != nil || source.client.awaitedServer.Load() != nil {
			t.Errorf("got %v and the awaited server %v, want neither", err, source.client.awaitedServer.Load())
		}
		source.client.forceClosed.Store(true)
		if _, err := source.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
			t.Errorf("after the close, got %v, want %v", err, net.ErrClosed)
		}
	})
}

// A lingering close would tell an HTTP/1.0 client that the response is whole.
func TestResponseCutDuringAnUploadEndsWithAReset(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		cut := make(chan struct{})
		b := startWithComets(t, quickConfig(), rawServer(t, func(conn net.Conn, _ int) {
			io.WriteString(conn, lastChunkedHead+"1\r\n*\r\n")
			<-cut
		}))
		conn := b.dialDirect()
		io.WriteString(conn, strings.Replace(longUploadHead, "HTTP/1.1", "HTTP/1.0", 1)+strings.Repeat("*", 20_000))
		res, err := http.ReadResponse(bufio.NewReader(conn), nil)
		close(cut)
		if err != nil {
			t.Fatal(err)
		}
		if body, err := io.ReadAll(res.Body); err == nil || isTimeout(err) {
			t.Errorf("got %q and %v, want a reset", body, err)
		}
	})
}
