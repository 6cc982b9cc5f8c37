package balancer

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/net/testhook"
	"github.com/halleycomet/halley/internal/test/memnet"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// virtualNet is a network on which the balancer, each comet and the clients have a host of their own, so that a test can
// give each of them faults. Its balancers usually keep their default times.
type virtualNet struct {
	t       *testing.T
	network *memnet.Network
}

func newVirtualNet(t *testing.T) virtualNet {
	t.Helper()
	network := testenv.Network(t)
	network.SetLatency(time.Millisecond)
	return virtualNet{t, network}
}

func (v virtualNet) listen(host string) net.Listener {
	v.t.Helper()
	h := v.network.Host(host)
	ln, err := h.Listen(h.Addr(80))
	if err != nil {
		v.t.Fatal(err)
	}
	return ln
}

// comet is newFakeComet, except that it cannot be killed or started again.
func (v virtualNet) comet(name string, handler http.HandlerFunc) *fakeComet {
	v.t.Helper()
	ln := v.listen(name)
	c := &fakeComet{t: v.t, name: name, tag: sticky.NewTag(), addr: ln.Addr().String()}
	c.serve(handler)
	server := &http.Server{Handler: http.HandlerFunc(c.handle)}
	go server.Serve(ln)
	v.t.Cleanup(func() { server.Close() })
	return c
}

// run starts a balancer, waits until it is ready, and connects a client to it.
func (v virtualNet) run(cfg Config, members Members) (*testBalancer, net.Conn) {
	v.t.Helper()
	b, err := New(cfg, members)
	if err != nil {
		v.t.Fatal(err)
	}
	ln := v.listen("balancer")
	ctx, cancel := context.WithCancel(testhook.WithHost(context.Background(), v.network.Host("balancer")))
	var wg sync.WaitGroup
	wg.Go(func() { b.Run(ctx) })
	wg.Go(func() { b.Serve(ctx, ln) })
	r := &testBalancer{Balancer: b, t: v.t}
	v.t.Cleanup(func() {
		r.mustBeConsistent()
		cancel()
		wg.Wait()
		r.mustBeEmpty()
	})
	r.until("ready", b.Ready)
	conn, err := v.network.Host("client").DialContext(ctx, "tcp", ln.Addr().String())
	if err != nil {
		v.t.Fatal(err)
	}
	v.t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(time.Hour))
	return r, conn
}

// talk sends the head of a chunked POST through a new balancer to a comet with that handler.
func (v virtualNet) talk(handler http.HandlerFunc) *duplexConn {
	v.t.Helper()
	cfg := DefaultConfig()
	cfg.Comets = []string{v.comet("a", handler).url()}
	_, conn := v.run(cfg, nil)
	io.WriteString(conn, "POST /talk HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n")
	chunked := httputil.NewChunkedWriter(conn)
	return &duplexConn{Conn: conn, t: v.t, body: chunked, end: func() { chunked.Close(); io.WriteString(conn, "\r\n") }}
}
