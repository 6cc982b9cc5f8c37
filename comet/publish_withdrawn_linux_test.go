package comet

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet/internal/duplex"
	"github.com/halleycomet/halley/internal/net/netpoll"
	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/net/wsframe/wsframetest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// acceptor hands out the connections that it has accepted.
type acceptor struct {
	net.Listener
	accepted chan net.Conn
}

func (a *acceptor) Accept() (net.Conn, error) {
	conn, err := a.Listener.Accept()
	select {
	case a.accepted <- conn:
	default: // of others
	}
	return conn, err
}

// A publish is dropped if its client has reset the connection, but not after an orderly close.
func TestPublishOfAResetConnection(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name  string
		reset bool
	}{{"reset", true}, {"closed", false}} {
		t.Run(tc.name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				ln, dial := listen(t)
				a := &acceptor{ln, make(chan net.Conn, 1)}

				f := startOn(t, a, dial, nil)
				id := f.connected("/x")
				came, goOn := make(chan struct{}), make(chan struct{})
				f.AddSubscriptionListener(SubscriptionListener{Subscribed: func(*Session, string, *Message) { close(came); <-goOn }})

				<-a.accepted
				client, err := dial()
				if err != nil {
					t.Fatal(err)
				}
				server := receive(t, "the connection", a.accepted)
				body := fmt.Sprintf(`[{"channel":"/meta/subscribe","subscription":"/y","clientId":%q},{"channel":"/x","data":1,"clientId":%[1]q}]`, id)
				fmt.Fprintf(client, "POST /cometd HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
				receive(t, "the subscribe", came)
				if tc.reset {
					client.(testenv.Conn).SetLinger(0)
				}
				client.Close()
				if tc.reset {
					eventually(t, "the reset", func() bool { return netpoll.WasReset(server) })
				}
				close(goOn)

				eventually(t, "the end of the request", func() bool {
					s := f.session(id)
					s.mu.Lock()
					defer s.mu.Unlock()
					return s.carriers == 0
				})
				published, refused := testutil.ToFloat64(f.stats.publishes), counter(f.stats.errors, string(bayeux.ErrorCometLost))
				if published+refused != 1 || (refused == 1) != tc.reset {
					t.Errorf("%v published, %v refused", published, refused)
				}
			})
		})
	}
}

// A comet that freezes between two publishes that it has read, and is given up meanwhile, drops the second.
func TestResetBetweenTwoPublishes(t *testing.T) {
	t.Parallel()
	const batch = `[{"channel":"/x","data":1,"clientId":%q},{"channel":"/x","data":2,"clientId":%[1]q}]`
	for _, transport := range []string{"long-polling", "websocket"} {
		t.Run(transport, func(t *testing.T) {
			t.Parallel()
			bothWays(t, func(t *testing.T) {
				ln, dial := listen(t)
				a, dialled := &acceptor{ln, make(chan net.Conn, 1)}, make(chan net.Conn, 1)
				f := startOn(t, a, func() (net.Conn, error) {
					conn, err := dial()
					dialled <- conn
					return conn, err
				}, nil)
				frozen, thaw := make(chan struct{}), make(chan struct{})
				f.AddExtension(Extension{Incoming: func(m *Message) bool {
					if m.Data == "2" {
						close(frozen)
						<-thaw
					}
					return true
				}})
				var client net.Conn
				if transport == "websocket" {
					c := f.ws().shake()
					client = <-dialled
					c.say(fmt.Sprintf(batch, c.id))
				} else {
					body := fmt.Sprintf(batch, f.handshake())
					client = <-dialled
					fmt.Fprintf(client, "POST /cometd HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
				}
				receive(t, "the second publish", frozen)
				client.(testenv.Conn).SetLinger(0)
				client.Close()
				server := <-a.accepted
				eventually(t, "the reset", func() bool { return netpoll.WasReset(server) })
				time.Sleep(resetInterval)
				close(thaw)

				eventually(t, "its refusal", func() bool { return counter(f.stats.errors, string(bayeux.ErrorCometLost)) == 1 })
				if n := testutil.ToFloat64(f.stats.publishes); n != 1 {
					t.Errorf("%v published", n)
				}
			})
		})
	}
}

// The balancer may give a client up while the policy asks a slow backend.
func TestResetWhileThePolicyDecides(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		s := newServer(t, nil)
		asked, decided := make(chan struct{}), make(chan struct{})
		s.SetPolicy(strict{publish: func(*Session, string, *Message) Decision { close(asked); <-decided; return Allow() }})
		ln, dial := listen(t)
		a := &acceptor{ln, make(chan net.Conn, 1)}
		f := serve(t, s, a, dial)
		body := fmt.Sprintf(`[{"channel":"/x","data":1,"clientId":%q}]`, f.handshake())
		<-a.accepted
		client, _ := f.raw()
		server := receive(t, "the connection", a.accepted)
		fmt.Fprintf(client, "POST /cometd HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
		receive(t, "the question", asked)
		client.(testenv.Conn).SetLinger(0)
		client.Close()
		eventually(t, "the reset", func() bool { return netpoll.WasReset(server) })
		time.Sleep(resetInterval)
		close(decided)

		published := func() float64 { return testutil.ToFloat64(f.stats.publishes) }
		eventually(t, "its end", func() bool { return published()+counter(f.stats.errors, string(bayeux.ErrorCometLost)) == 1 })
		if published() != 0 {
			t.Error("it was published")
		}
	})
}

// A page that is left closes its WebSocket without reading the replies, so the connection is reset while the comet is still
// busy with the page's publishes. Only the close frame tells that from a balancer that gives up.
func TestLastPublishesOfAResetWebSocket(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		closeFrames        int
		continuesElsewhere bool
		wantPublished      float64
	}{
		"with a close frame":             {closeFrames: 1, wantPublished: 3},
		"a balancer has added another":   {closeFrames: 2},
		"without one":                    {},
		"its session is on a new socket": {closeFrames: 1, continuesElsewhere: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			bothWays(t, func(t *testing.T) {
				ln, dial := listen(t)
				a := &acceptor{ln, make(chan net.Conn, 1)}
				f := startOn(t, a, dial, nil)
				busy, goOn := make(chan struct{}), make(chan struct{})
				resume := sync.OnceFunc(func() { close(goOn) })
				defer resume()
				f.AddExtension(Extension{Incoming: func(m *Message) bool {
					if m.Data == "1" {
						close(busy)
						<-goOn
					}
					return true
				}})
				page := f.ws().shake()
				server := <-a.accepted
				k := onlySocket(f)

				frameOf := func(data string) []byte {
					return wsframetest.Frame(wsframe.OpText, true, fmt.Appendf(nil, `[{"channel":"/x","data":%s,"clientId":%q}]`, data, page.id), true)
				}
				page.NetConn().Write(slices.Concat(frameOf("1"), frameOf("2")))
				receive(t, "the first publish", busy)
				page.NetConn().Write(frameOf(`"` + strings.Repeat("3", 20_000) + `"`)) // This takes more than one read.
				for range c.closeFrames {
					page.NetConn().Write(wsframe.MaskedClose(wsframe.Normal))
				}
				page.NetConn().(testenv.Conn).SetLinger(0)
				page.Close()
				eventually(t, "the reset", func() bool { return netpoll.WasReset(server) })
				f.deliver(page.id, 1, 10)
				eventually(t, "a failed write", k.IsClosing)

				if c.continuesElsewhere {
					next := f.ws()
					next.id = page.id
					next.say(`[{"channel":"/meta/connect","clientId":"%","advice":{"timeout":0}}]`)
					next.hear()
				}
				if testenv.Virtual(t) {
					time.Sleep(2 * duplex.CloseGrace) // A slow backend must not cost the later publishes.
				} else {
					time.Sleep(resetInterval)
				}
				resume()

				eventually(t, "the socket's end", k.HasEnded)
				if got := testutil.ToFloat64(f.stats.publishes); got != c.wantPublished {
					t.Errorf("%v messages were published, want %v", got, c.wantPublished)
				}
			})
		})
	}
}

func onlySocket(f *fixture) *socket {
	f.tb.Helper()
	sockets := slices.Collect(maps.Keys(f.sockets()))
	if len(sockets) != 1 {
		f.tb.Fatalf("the comet has %d sockets, want 1", len(sockets))
	}
	return sockets[0]
}
