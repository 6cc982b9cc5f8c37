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
	"github.com/halleycomet/halley/internal/test/testenv"
)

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
