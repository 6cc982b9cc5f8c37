package comet

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/internal/files/tlsfiles"
	"github.com/halleycomet/halley/internal/test/memnet"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

// poll is a connect of a browser, in the background.
func (f *fixture) poll(id, cookie string) <-chan response {
	out := make(chan response, 1)
	go func() {
		r, err := f.try("POST", "/cometd", strings.ReplaceAll(connectBody, "%", id), "Cookie: BAYEUX_BROWSER="+cookie)
		if err != nil {
			r = response{status: -1, body: err.Error()}
		}
		out <- r
	}()
	return out
}

// overNetHTTP tells whether the comets of a test are to be served by net/http.
func overNetHTTP(tb testing.TB) bool { return strings.HasPrefix(tb.Name(), "TestOverNetHTTP") }

// listen returns a listener on the test's network, and the function that connects to it.
func listen(tb testing.TB) (ln net.Listener, dial func() (net.Conn, error)) {
	tb.Helper()
	ln = testenv.Listen(tb)
	if _, isTest := tb.(*testing.T); isTest {
		ln = smallBuffers{ln}
	}
	return ln, dialerTo(tb, ln.Addr().String())
}

func dialerTo(tb testing.TB, addr string) func() (net.Conn, error) {
	dial := testenv.Dialer(tb)
	return func() (net.Conn, error) { return dial(context.Background(), "tcp", addr) }
}

// smallBuffers gives real connections about as much room as those in memory have. The kernel would take megabytes
// before a client that does not read stalls the comet.
type smallBuffers struct{ net.Listener }

func (l smallBuffers) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if tcp, ok := conn.(*net.TCPConn); ok {
		tcp.SetWriteBuffer(memnet.BufferSize / 2) // Linux doubles it.
	}
	return conn, err
}

// mounted is like Server.Serve, with web as the HTTP server.
func mounted(s *Server, web *http.Server) func(context.Context, net.Listener) error {
	return func(ctx context.Context, ln net.Listener) error {
		served := make(chan error, 1)
		go func() { served <- web.Serve(ln) }()
		err := errors.Join(s.Run(ctx), web.Close()) // not Shutdown: Run has to have waited for the last answers
		<-served
		return err
	}
}

// parks tells whether the comet parks connections. In virtual time and off Linux, they stay in their goroutines.
func (f *fixture) parks() bool { return testenv.Linux && !testenv.Virtual(f.tb) }

// waitParked waits until n held connects are parked, if the comet parks.
func (f *fixture) waitParked(n int) {
	f.tb.Helper()
	if !f.parks() {
		return
	}
	eventually(f.tb, "parked polls", func() bool { polls, _ := f.parked(); return polls == n })
}

// waitResting is waitParked for idle connections.
func (f *fixture) waitResting(n int) {
	f.tb.Helper()
	if !f.parks() {
		return
	}
	eventually(f.tb, "resting connections", func() bool { _, resting := f.parked(); return resting == n })
}

// waitRunning waits until connections can be parked: those that come before stay in
// their goroutines for their first request.
func (f *fixture) waitRunning() {
	f.tb.Helper()
	if !f.parks() {
		return
	}
	probe, _ := testenv.TCPPair(f.tb) // Any socket will do, and the comet should not see it.
	eventually(f.tb, "the poller to run", func() bool { _, ok := f.poller.Conn(probe); return ok })
}

// raw opens a connection with a time limit.
func (f *fixture) raw() (net.Conn, *bufio.Reader) {
	f.tb.Helper()
	conn, err := f.dial()
	if err != nil {
		f.tb.Fatal(err)
	}
	conn.SetDeadline(deadline(f.tb))
	f.tb.Cleanup(func() { conn.Close() })
	return conn, bufio.NewReader(conn)
}

// hear reads an answer, with every byte of it.
func hear(t *testing.T, r *bufio.Reader) (text, body string) {
	t.Helper()
	var resp fasthttp.Response
	var all strings.Builder
	tee := bufio.NewReader(io.TeeReader(oneByOne{r}, &all))
	if err := resp.Read(tee); err != nil {
		t.Fatal(err)
	}
	return all.String(), string(resp.Body())
}

func post(headers, body string) string {
	return fmt.Sprintf("POST /cometd HTTP/1.1\r\nHost: x\r\n%sContent-Length: %d\r\n\r\n%s", headers, len(body), body)
}

func publish(f *fixture, id, channel string, data any) {
	f.tb.Helper()
	mustHold(f.tb, f.post(id, fmt.Sprintf(`[{"channel":%q,"clientId":"%%","data":%v}]`, channel, data)), `"successful":true`)
}

func rawConnect(t *testing.T, conn net.Conn, id string) {
	t.Helper()
	body := strings.ReplaceAll(connectBody, "%", id)
	_, err := fmt.Fprintf(conn, "POST /cometd HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
	if err != nil {
		t.Fatal(err)
	}
}

// narrow opens a connection that takes little before its client reads.
func (f *fixture) narrow() net.Conn {
	f.tb.Helper()
	conn, _ := f.raw()
	if tcp, ok := conn.(*net.TCPConn); ok {
		tcp.SetReadBuffer(4096)
	}
	return conn
}

// startTLS serves TLS to clients that speak it themselves.
func startTLS(t *testing.T, change func(*Config)) secured {
	return startSecured(t, TLSListener, change)
}

// certificate is one for a server.
func certificate(tb testing.TB) *tls.Config {
	tb.Helper()
	pair, err := tlsfiles.Load(tlstest.New(tb).Pair(tb, tb.TempDir(), time.Now().Add(time.Hour)))
	if err != nil {
		tb.Fatal(err)
	}
	config := pair.Server()
	config.DynamicRecordSizingDisabled = true
	return config
}

// overTLS tells whether the clients of a test are to come over TLS: what holds for plain
// connections must hold there, too.
func overTLS(tb testing.TB) bool {
	return strings.HasPrefix(tb.Name(), "TestOverTLS/") && !testenv.Virtual(tb)
}

// bothWays runs a test in virtual time, and again on real sockets, for which a comet has other readers and writers.
func bothWays(t *testing.T, test func(*testing.T)) {
	if !overTLS(t) { // whose proxy has real sockets
		t.Run("virtual", func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, test)
		})
	}
	t.Run("real sockets", func(t *testing.T) {
		t.Parallel()
		test(t)
	})
}
