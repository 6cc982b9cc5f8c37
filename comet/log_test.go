package comet

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/internal/net/panicguard"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

// drillListener accepts connections whose RemoteAddr panics once after armed is set. A socket asks for its
// address when it refuses a text, so the panic comes from within inflating and parsing.
type drillListener struct {
	net.Listener
	armed *atomic.Bool
}

func (l drillListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return drillConn{conn, l.armed}, nil
}

type drillConn struct {
	net.Conn
	armed *atomic.Bool
}

func (c drillConn) RemoteAddr() net.Addr {
	if c.armed.Swap(false) {
		panic(panicguard.Drill)
	}
	return c.Conn.RemoteAddr()
}

func mustHavePanickedOnce(t *testing.T, f *fixture, logs *observer.ObservedLogs) {
	t.Helper()
	if n := testutil.ToFloat64(f.stats.panics); n != 1 {
		t.Errorf("%v panics counted", n)
	}
	if n := logs.FilterMessageSnippet("panic").FilterFieldKey("stack").Len(); n != 1 {
		t.Errorf("%d panics logged", n)
	}
}

func TestParserPanicEndsOneSocket(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		core, logs := observer.New(zap.ErrorLevel)
		ln, dial := listen(t)
		armed := new(atomic.Bool)
		f := startOn(t, drillListener{ln, armed}, dial, func(c *Config) { c.Log = zap.New(core) })
		other, victim := f.ws().shake(), f.ws().shake()
		armed.Store(true)
		victim.say("no JSON")
		if code := victim.closed(); code != 1011 {
			t.Errorf("closed with %d", code)
		}
		mustHavePanickedOnce(t, f, logs)
		other.say(`[{"channel":"/a","clientId":"%","data":1}]`)
		mustHold(t, other.hear(), `"successful":true`)
	})
}

func TestTLSPanicEndsOneConnection(t *testing.T) {
	t.Parallel()
	testenv.NeedLinux(t, testenv.Epoll)
	server, client := tlstest.Configs(t)
	var drilled atomic.Bool
	server.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
		if !drilled.Swap(true) {
			panic(panicguard.Drill)
		}
		return nil, nil
	}
	ln := testenv.Listen(t)
	dial := func() (net.Conn, error) { return tls.Dial("tcp4", ln.Addr().String(), client) }
	core, logs := observer.New(zap.ErrorLevel)
	f := startOn(t, TLSListener(ln, server), dial, func(c *Config) { c.Log = zap.New(core) })
	if _, err := dial(); !errors.Is(err, io.EOF) {
		t.Fatalf("the first handshake ended with %v", err)
	}
	mustHavePanickedOnce(t, f, logs)
	f.ws().shake()
}

// Faye's client tries an EventSource, whose path ends with its clientId, although a comet offers none.
func TestLogHidesTheClientIDOfAnEventSource(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		core, logs := observer.New(zap.DebugLevel)
		f := start(t, func(c *Config) { c.Log = zap.New(core) })
		f.request("GET", "/cometd/"+f.handshake(), "", "Accept: text/event-stream")
		refusals := logs.FilterMessage("refused").All()
		if len(refusals) != 1 || refusals[0].ContextMap()["path"] != "/cometd/xxxxx" {
			t.Errorf("got the refusals %v, want one of /cometd/xxxxx", refusals)
		}
	})
}
