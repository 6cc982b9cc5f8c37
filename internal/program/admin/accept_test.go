package admin

import (
	"context"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// failingOnce is a listener that lacks the memory for its first connection.
type failingOnce struct {
	net.Listener
	hasFailed bool
}

func (l *failingOnce) Accept() (net.Conn, error) {
	if !l.hasFailed {
		l.hasFailed = true
		return nil, &net.OpError{Op: "accept", Err: syscall.ENOBUFS}
	}
	return l.Listener.Accept()
}

func TestServeOutlastsAnErrorOfAccept(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		ln := testenv.Listen(t)
		ctx, stop := context.WithCancel(t.Context())
		served := make(chan error, 1)
		core, warnings := observer.New(zap.WarnLevel)
		a := New(Config{Log: zap.New(core), Metrics: prometheus.NewRegistry(), Ready: func() error { return nil }})
		go func() { served <- a.Serve(ctx, &failingOnce{Listener: ln}) }()
		conn := testenv.Dial(t, ln.Addr().String())
		io.WriteString(conn, "GET /healthz HTTP/1.0\r\n\r\n")
		response, _ := io.ReadAll(conn)
		stop()
		if err := <-served; err != nil || !strings.Contains(string(response), " 200 ") {
			t.Errorf("got %q, and Serve returned %v; want status 200 and no error", response, err)
		}
		if warnings.Len() != 1 {
			t.Errorf("got the warnings %v, want one", warnings.All())
		}
	})
}
