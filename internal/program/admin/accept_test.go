package admin

import (
	"context"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// failingOnce is a listener whose first connection has a network error.
type failingOnce struct {
	net.Listener
	hasFailed bool
}

func (l *failingOnce) Accept() (net.Conn, error) {
	if !l.hasFailed {
		l.hasFailed = true
		return nil, &net.OpError{Op: "accept", Err: syscall.EPROTO}
	}
	return l.Listener.Accept()
}

func TestServeOutlastsAnErrorOfAccept(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		ln := testenv.Listen(t)
		ctx, stop := context.WithCancel(t.Context())
		served := make(chan error, 1)
		a := New(Config{Metrics: prometheus.NewRegistry(), Ready: func() error { return nil }})
		go func() { served <- a.Serve(ctx, &failingOnce{Listener: ln}) }()
		conn := testenv.Dial(t, ln.Addr().String())
		io.WriteString(conn, "GET /healthz HTTP/1.0\r\n\r\n")
		response, _ := io.ReadAll(conn)
		stop()
		if err := <-served; err != nil || !strings.Contains(string(response), " 200 ") {
			t.Errorf("got %q, and Serve returned %v; want status 200 and no error", response, err)
		}
	})
}
