package comet

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fasthttp/websocket"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/internal/net/panicguard"
	"github.com/halleycomet/halley/internal/sessionnote"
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

// annsPolicy takes every session for one of the user ann.
type annsPolicy struct{ strict }

func (annsPolicy) Identify(*Session) (string, time.Time) { return "ann", time.Time{} }

func startRecorded(t *testing.T) (*fixture, *observer.ObservedLogs) {
	t.Helper()
	core, logs := observer.New(zap.InfoLevel)
	return startPrepared(t, func(c *Config) { c.Log = zap.New(core) }, func(s *Server) { s.SetPolicy(annsPolicy{}) }), logs
}

func TestLogRecordsTheEndsThatAUserMayAskAbout(t *testing.T) {
	t.Parallel()
	send := func(f *fixture) { f.channel("/b").Publish(nil, 1) }
	for name, c := range map[string]struct {
		play func(*fixture) (id string)
		want string // the reason, the dropped messages and whether one is unconfirmed
	}{
		"a token expires": {func(f *fixture) string {
			id := f.connected("/b")
			send(f)
			sessionnote.End(f.Session(id), sessionnote.TokenExpired)
			return id
		}, "token_expired 1 false"},
		"a program disconnects": {func(f *fixture) string {
			id := f.connected()
			f.Session(id).Disconnect()
			return id
		}, "server 0 false"},
		"it expires with messages": {func(f *fixture) string {
			id := f.connected("/b")
			send(f)
			send(f)
			return id
		}, "expired 2 false"},
		"it vanishes with a message on its way": {func(f *fixture) string {
			id := f.listening().id
			send(f)
			return id
		}, "expired 0 true"},
		"it expires with nothing": {func(f *fixture) string { return f.connected("/b") }, ""},
		"a busy tab is closed": {func(f *fixture) string {
			client := f.listening()
			client.closeWith(websocket.CloseGoingAway, "")
			send(f)
			return client.id
		}, ""},
		"a tab is closed without a code": {func(f *fixture) string {
			client := f.listening()
			client.closeWith(websocket.CloseNoStatusReceived, "")
			send(f)
			return client.id
		}, ""},
		"a page closes its socket": {func(f *fixture) string {
			client := f.listening()
			client.closeWith(websocket.CloseNormalClosure, "")
			send(f)
			return client.id
		}, ""},
		"a page closes its socket, returns and vanishes": {func(f *fixture) string {
			client := f.listening()
			client.closeWith(websocket.CloseNormalClosure, "")
			f.post(client.id, connectAtOnce)
			send(f)
			return client.id
		}, "expired 1 false"},
		"it does not return after a balancer's stop": {func(f *fixture) string {
			client := f.listening()
			client.closeWith(websocket.CloseGoingAway, "stopping")
			send(f)
			return client.id
		}, "expired 1 false"},
		"a program disconnects between two polls": {func(f *fixture) string {
			id := f.connected("/b")
			send(f)
			f.Session(id).Disconnect()
			return id
		}, "server 1 false"},
		"a link is replaced": {func(f *fixture) string {
			id := f.connected()
			sessionnote.End(f.Session(id), sessionnote.LinkReplaced)
			return id
		}, ""},
		"it disconnects": {func(f *fixture) string {
			id := f.connected("/b")
			send(f)
			f.post(id, `[{"channel":"/meta/disconnect","clientId":"%"}]`)
			return id
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				f, logs := startRecorded(t)
				id := c.play(f)
				time.Sleep(time.Hour)
				got := ""
				for _, line := range logs.FilterMessage("session cut").All() {
					fields := line.ContextMap()
					got += fmt.Sprintf("%v %v %v", fields["reason"], fields["dropped"], fields["unconfirmed"])
					if fields["user"] != "ann" || strings.Contains(fmt.Sprint(fields), id) {
						t.Errorf("got the fields %v, want the user and no clientId", fields)
					}
				}
				mustBe(t, got, c.want)
				if code, _, _ := strings.Cut(c.want, " "); code != "" && f.cutsBy(dropReason(code)) != 1 {
					t.Errorf("the metric has not counted the reason %s", code)
				}
			})
		})
	}
}

func TestLogCountsTheEndsBeyondItsLimit(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f, logs := startRecorded(t)
		for range recordsPerSecond + 7 {
			f.Session(f.handshake()).Expire()
		}
		time.Sleep(2 * time.Second)
		f.Session(f.handshake()).Expire()
		lines, counts := logs.FilterMessage("session cut").Len(), logs.FilterField(zap.Int("omitted", 7)).Len()
		if lines != recordsPerSecond+1 || counts != 1 {
			t.Errorf("got %d lines and %d counts of 7 others, want %d and 1", lines, counts, recordsPerSecond+1)
		}
	})
}

func TestLogCountsItsLastOmittedLinesWhenTheCometStops(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		core, logs := observer.New(zap.InfoLevel)
		t.Cleanup(func() { // This runs after the comet has stopped.
			if got := logs.FilterField(zap.Int("omitted", 7)).Len(); got != 1 {
				t.Errorf("got %d counts of 7 omitted lines, want 1", got)
			}
		})
		f := start(t, func(c *Config) { c.Log, c.SweepPeriod = zap.New(core), time.Hour })
		for range recordsPerSecond + 7 {
			f.Session(f.handshake()).Expire()
		}
	})
}
