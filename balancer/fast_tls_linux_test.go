package balancer

import (
	"crypto/tls"
	"errors"
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

// The clients take turns among the loops. Each finds the connection that the one before has used.
func TestIdleTLSConnectionServesAnyLoop(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	cfg, newComet := secureComets(t)
	a := newComet("a", tellConnection)
	b := startWithComets(t, cfg, a)
	used := map[string]bool{}
	for range 3 {
		c := newPageClient(t, b.connection())
		used[c.ask(rawPage)] = true
		used[c.ask(rawPage)] = true
		b.until("the connection is shared", func() bool { return resourcesOf(b.comet(a)).pool.NumIdle() == 1 })
	}
	if len(used) != 1 || b.fastAnswers() != 6 {
		t.Errorf("the loops have relayed %d responses over %v, want 6 over one connection", b.fastAnswers(), used)
	}
}

func TestTLSConnectionReturnsFromTheHandler(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	cfg, newComet := secureComets(t)
	b := startWithComets(t, cfg, newComet("a", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Trailer", "X-Sum") // Only the handler relays that.
		tellConnection(w, r)
	}))
	c := newPageClient(t, b.connection())
	first := c.ask(rawPage)
	b.syncLoops()
	if second := c.ask(rawPage); first != second || b.scrape("lane_exits_total", "reason=answer") != 2 {
		t.Errorf("the requests have used %q and %q, want one connection that the loop lends", first, second)
	}
}

// A comet reads nothing while it holds a poll, so only the end of the TCP stream can end that.
func TestHalfCloseEndsAPollOverTLSInALoop(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	cfg, newComet := secureComets(t)
	ended := make(chan error, 1)
	a := newComet("a", func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		conn, _ := hijack(w)
		defer conn.Close()
		_, err := conn.(*tls.Conn).NetConn().Read(make([]byte, 1))
		ended <- err
		io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 18\r\n\r\n"+`[{"channel":"/a"}]`)
	})
	b := startWithComets(t, cfg, a)
	c := newPageClient(t, b.connection())
	io.WriteString(c, rawRequest(connectBody("1", "x")))
	b.untilFast("the poll is held", func(c *fastConn) bool {
		return c.cometConn != nil && c.cometConn.State == upstream.ConnWaiting && a.requests() == 1
	})
	b.fast.forLoopPools(resourcesOf(b.comet(a)).pool, func(p *upstream.LoopPool) { p.HalfClosePolls(1) })
	if err, body := <-ended, c.ask(""); !errors.Is(err, io.EOF) || body != `[{"channel":"/a"}]` {
		t.Errorf("the comet has read %v, and the client %q, want the end of the stream and the message", err, body)
	}
}

func TestRequestThatEndsDuringItsTLSHandshakeIsNotSent(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	authority, cfg := tlstest.New(t), quickConfig()
	cfg.CometTLS.CAFile = authority.File
	cfg.CheckInterval = time.Hour
	var isSlow atomic.Bool
	hasBegun, mayGoOn := make(chan struct{}), make(chan struct{})
	secure := serverTLS(t, authority)
	secure.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
		if isSlow.Swap(false) {
			close(hasBegun)
			<-mayGoOn
		}
		return nil, nil
	}
	a := newSecureComet(t, "a", secure, tellConnection)
	b := startWithComets(t, cfg, a)
	isSlow.Store(true)
	io.WriteString(b.connection(), rawUpload)
	<-hasBegun
	b.fast.closeAll()
	b.syncLoops()
	close(mayGoOn)
	pool := resourcesOf(b.comet(a)).pool
	b.until("the connection is idle", func() bool { return pool.NumIdle() == 1 && pool.NumConns() == 1 })
	b.inLoops(func(l *fastLoop) {
		if p := l.pools[pool]; p != nil && p.First != nil {
			t.Error("the loop still lists the connection")
		}
	})
	if n := a.requests(); n != 0 {
		t.Errorf("the server has got %d requests", n)
	}
}
