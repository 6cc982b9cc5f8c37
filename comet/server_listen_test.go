package comet

import (
	"bufio"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/endpoint"
)

// Clients that stall before or within a request do not make the shutdown fail.
func TestEndWithUnfinishedRequests(t *testing.T) {
	t.Parallel()
	brief := func(c *Config) { c.ShutdownTimeout = time.Second }
	for name, begin := range map[string]func(*testing.T) *fixture{
		"plain": func(t *testing.T) *fixture { return start(t, brief) },
		"TLS":   func(t *testing.T) *fixture { return startTLS(t, brief).fixture },
	} {
		for _, sent := range []string{"", "POST /comet", "POST /cometd HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\n\r\n[", "POST /cometd HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\n[]POST"} {
			t.Run(name+" "+sent, func(t *testing.T) {
				t.Parallel()
				bothWays(t, func(t *testing.T) {
					if !testenv.Virtual(t) {
						testenv.NeedRealTime(t)
					}
					f := begin(t)
					for range 5 {
						conn, err := f.dial()
						if err != nil {
							t.Fatal(err)
						}
						defer conn.Close()
						if _, err := io.WriteString(conn, sent); err != nil {
							t.Fatal(err)
						}
					}
					f.post("", `[]`) // those before it have been accepted
					f.stop()         // fails the test when Serve returns an error
				})
			})
		}
	}
}

// A request that has begun when the comet is told to end is still answered.
func TestEndWaitsForRequests(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := start(t, nil)
		conn, r := f.raw()
		io.WriteString(conn, "POST /cometd HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\n[")
		f.post("", `[]`) // the one before it has been accepted
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			f.stop()
		}()
		eventually(t, "no more to be accepted", func() bool {
			late, err := f.dial()
			if err == nil {
				late.Close()
			}
			return err != nil
		})
		io.WriteString(conn, "]")
		if text, _ := hear(t, r); !strings.HasPrefix(text, "HTTP/1.1 ") {
			t.Errorf("answered %q", text)
		}
		<-ended
	})
}

// Only open connections are tracked, and an earlier ConnState hook is still called.
func TestOpenConnections(t *testing.T) {
	var seen []fasthttp.ConnState
	server := &fasthttp.Server{ConnState: func(_ net.Conn, state fasthttp.ConnState) { seen = append(seen, state) }}
	open := trackOpenConns(server)
	for _, last := range []fasthttp.ConnState{fasthttp.StateClosed, fasthttp.StateHijacked} {
		conn, _ := net.Pipe()
		seen = nil
		states := []fasthttp.ConnState{fasthttp.StateNew, fasthttp.StateActive, fasthttp.StateIdle, last}
		for _, state := range states {
			server.ConnState(conn, state)
			if kept := len(open.all) == 1; kept != (state != last) {
				t.Errorf("%v: kept %v", state, kept)
			}
		}
		if !slices.Equal(seen, states) {
			t.Errorf("told %v of %v", seen, states)
		}
	}
}

func TestOnlyACometByItselfHasNoPages(t *testing.T) {
	t.Parallel()
	s := testServer(t, patience)
	want := func(what string, handler fasthttp.RequestHandler, pages string) {
		t.Helper()
		var ctx fasthttp.RequestCtx
		ctx.Request.Header.SetUserAgent(endpoint.CheckAgent)
		handler(&ctx)
		if got := string(ctx.Response.Header.Peek(endpoint.PagesHeader)); got != pages {
			t.Errorf("%s: %q", what, got)
		}
	}
	want("by itself", s.serveWithoutPages, endpoint.NoPages)
	want("mounted", s.FasthttpServer().Handler, "")
	s.Intercept(func(*fasthttp.RequestCtx) bool { return false })
	want("with the program's interceptor", s.serveWithoutPages, "")
	s.Intercept(func(ctx *fasthttp.RequestCtx) bool {
		ctx.Response.Header.Set(endpoint.APIHeader, endpoint.APIOffered)
		return false
	})
	want("with the API", s.serveWithoutPages, endpoint.NoPages)
}

// tightListener has no room while full says so.
type tightListener struct {
	net.Listener
	full func() bool
}

func (l tightListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err == nil && l.full() {
		conn.Close()
		return nil, &net.OpError{Op: "accept", Net: "tcp", Err: os.NewSyscallError("accept4", syscall.EMFILE)}
	}
	return conn, err
}

// A comet that runs out of file descriptors closes idle connections, the oldest first, and goes on.
func TestNoFileDescriptors(t *testing.T) {
	t.Parallel()
	testenv.NeedLinux(t, testenv.Epoll)
	ln, dial := listen(t)
	var full atomic.Bool

	f := startOn(t, tightListener{ln, full.Load}, dial, nil)
	id := f.connected("/b")
	held := f.held(id, `[{"channel":"/meta/connect","clientId":"%"}]`)
	f.waitHeld(id)
	f.client.CloseIdleConnections()
	f.waitResting(0)
	resting, _ := f.raw()
	f.waitResting(1)

	full.Store(true)
	conn, _ := f.raw() // it waits in vain
	conn.SetReadDeadline(deadline(t))
	if _, err := conn.Read(make([]byte, 1)); err == nil {
		t.Fatal("there was room")
	}
	resting.SetReadDeadline(deadline(t))
	if _, err := resting.Read(make([]byte, 1)); err == nil || os.IsTimeout(err) {
		t.Errorf("a connection that rests: %v", err)
	}

	full.Store(false)
	f.post(f.connected(), `[{"channel":"/b","clientId":"%","data":"hello"}]`)
	mustHold(t, receive(t, "the held poll", held).body, `"data":"hello"`)
}

// The read timeout applies to a request that comes byte by byte.
func TestDrip(t *testing.T) {
	t.Parallel()
	for name, d := range drips {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				f := start(t, nil)
				conn, r := f.raw()
				conn.SetDeadline(time.Now().Add(2 * f.cfg.ReadTimeout))
				if took := d.untilRefused(f, conn, r); took != f.cfg.ReadTimeout {
					t.Errorf("refused after %v, want %v", took, f.cfg.ReadTimeout)
				}
			})
		})
	}
}

// It also applies on a connection that was parked.
func TestDripAfterRest(t *testing.T) {
	t.Parallel()
	testenv.NeedRealTime(t)
	for name, d := range drips {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			// It is the time for the first byte, too: with little more than the pause
			// after which a connection rests, a busy machine would never see it rest.
			f := start(t, func(c *Config) { c.ReadTimeout = 2 * time.Second })
			conn, r := f.raw()
			f.waitResting(1)
			d.untilRefused(f, conn, r)
		})
	}
}

// drip is a request that never ends: after its beginning, it goes on drop by drop.
type drip struct{ begin, drop string }

var drips = map[string]drip{
	"header": {"POST /cometd HTTP/1.1\r\nHost: x\r\nX-Long: ", "x"},
	"body":   {"POST /cometd HTTP/1.1\r\nHost: x\r\nContent-Length: 1000\r\n\r\n[", "x"},
	"chunks": {"POST /cometd HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n", "1\r\n \r\n"},
}

// untilRefused sends the request until the comet refuses it, and returns how long that took.
func (d drip) untilRefused(f *fixture, conn net.Conn, r *bufio.Reader) time.Duration {
	began := time.Now()
	io.WriteString(conn, d.begin)
	answered := make(chan string, 1)
	go func() {
		line, _ := r.ReadString('\n')
		answered <- line
	}()
	for {
		select {
		case line := <-answered:
			took := time.Since(began)
			mustHold(f.tb, line, "HTTP/1.1 408 ")
			eventually(f.tb, "closed", func() bool { _, err := io.WriteString(conn, d.drop); return err != nil })
			if n := f.refusals(refusedSlow); n != 1 {
				f.tb.Errorf("counted %v times, want once", n)
			}
			return took
		case <-time.After(f.cfg.ReadTimeout / 50):
			io.WriteString(conn, d.drop)
		}
	}
}

// A huge header is also refused on a connection that was parked, and after a poll.
func TestHugeHeaderAfterRest(t *testing.T) {
	t.Parallel()
	f := start(t, nil)
	conn, r := f.raw()
	f.waitResting(1)
	go io.WriteString(conn, "GET /cometd?x="+strings.Repeat("x", 1<<20))
	line, err := r.ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	mustHold(t, line, "HTTP/1.1 431 ")
}

// secured is a comet behind TLS, and where it listens.
type secured struct {
	*fixture
	addr string
}

func startSecured(t *testing.T, over func(net.Listener, *tls.Config) net.Listener, change func(*Config)) secured {
	t.Helper()
	ln, dialPlain := listen(t)
	dial := func() (net.Conn, error) {
		plain, err := dialPlain()
		if err != nil {
			return nil, err
		}
		conn := tls.Client(plain, &tls.Config{InsecureSkipVerify: true})
		return conn, conn.Handshake()
	}
	return secured{startOn(t, over(ln, certificate(t)), dial, change), ln.Addr().String()}
}

// What holds for parked connections holds for them over TLS.
func TestOverTLS(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(*testing.T){
		"parked answers":               TestParkedAnswers,
		"parked hang-up":               TestParkedHangup,
		"hang-up behind a parked poll": TestHangupBehindAParkedPoll,
		"behind a parked poll":         TestBehindAParkedPoll,
		"parked large answer":          TestParkedLargeAnswer,
		"parked ended":                 TestParkedEnded,
		"rest ends":                    TestParkedRestEnds,
		"after rest":                   TestAfterRest,
		"drip":                         TestDripAfterRest,
		"parking under fire":           TestParkingUnderFire,
		"hang-ups under fire":          TestHangupsUnderFire,
		"frames in pieces":             TestFramesInPieces,
		"throttled socket goes on":     TestThrottledSocketGoesOn,
		"idle sockets end":             TestIdleParkedSocketsEnd,
		"sockets come and go":          TestSocketsComeAndGo,
		"takeover of full sockets":     TestTakeoverOfFullSockets,
		"write timeout":                TestWriteTimeout,

		"order":      TestOrder,
		"violations": TestViolations,
	} {
		t.Run(name, test)
	}
}

// Over TLS a poll is held and answered, and a WebSocket pushes, as elsewhere; the end
// of the comet ends both.
func TestHeldAndPushedOverTLS(t *testing.T) {
	t.Parallel()
	t.Run("TLSListener", func(t *testing.T) {
		bothWays(t, func(t *testing.T) { testHeldAndPushed(t, startTLS(t, nil)) })
	})
	t.Run("of package tls", func(t *testing.T) {
		testenv.Run(t, func(t *testing.T) { testHeldAndPushed(t, startSecured(t, tls.NewListener, nil)) })
	})
}

func testHeldAndPushed(t *testing.T, f secured) {
	polling, other := f.connected("/b"), f.connected()
	held := f.held(polling, `[{"channel":"/meta/connect","clientId":"%"}]`)
	f.waitHeld(polling)
	ws := f.ws()
	ws.say(`[{"channel":"/meta/handshake"}]`)
	ws.id = clientID(t, ws.hear())
	ws.say(`[{"channel":"/meta/connect","clientId":"%","advice":{"timeout":0}},{"channel":"/meta/subscribe","clientId":"%","subscription":"/b"}]`)
	for heard := ""; !strings.Contains(heard, `"subscription":"/b"`); {
		heard += ws.hear()
	}
	f.post(other, `[{"channel":"/b","clientId":"%","data":"hello"}]`)
	mustHold(t, receive(t, "the held poll", held).body, `"data":"hello"`)
	for heard := ""; !strings.Contains(heard, `"data":"hello"`); {
		heard += ws.hear()
	}
	held = f.held(polling, `[{"channel":"/meta/connect","clientId":"%"}]`)
	f.waitHeld(polling)
	closed := make(chan int, 1)
	go func() { closed <- ws.closed() }() // The comet waits for the answer to its close frame.
	f.stop()
	mustHold(t, receive(t, "the held poll at the end", held).body, "402::session_unknown")
	if code := receive(t, "the close", closed); code != int(wsframe.GoingAway) {
		t.Errorf("the WebSocket is closed with %d", code)
	}
}

// The read timeout also limits the TLS handshake.
func TestSilentClientOverTLS(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := startTLS(t, nil)
		silent := map[string]net.Conn{}
		for what, first := range map[string]string{"nothing": "", "half a greeting": "\x16\x03\x01\x02", "no TLS": "GET / HTTP/1.1\r\n\r\n"} {
			conn := testenv.Dial(t, f.addr)
			if _, err := conn.Write([]byte(first)); err != nil {
				t.Fatal(err)
			}
			silent[what] = conn
		}
		for what, conn := range silent {
			conn.SetReadDeadline(time.Now().Add(f.cfg.ReadTimeout + time.Second))
			if _, err := io.Copy(io.Discard, conn); err != nil && !errors.Is(err, syscall.ECONNRESET) {
				t.Errorf("%s: %v", what, err)
			}
		}
		f.connected() // others are served
	})
}
