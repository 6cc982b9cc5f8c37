package balancer

import (
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fasthttp/websocket"
	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/movewire"
)

// A fakeComet would not do here, because it answers checks at any path.
func TestChecksAndProbesUseTheFirstPath(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		server := testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/cometd" {
				t.Errorf("got a request for %s, want /cometd", r.URL.Path)
			}
			io.WriteString(w, `[{"id":"1","channel":"/meta/connect","successful":false,"error":"402::session_unknown"}]`)
		}))
		cfg := twoPathsConfig()
		cfg.Comets = []string{server.URL}
		b := runBalancer(t, cfg, nil)
		b.until("the server has passed a check", func() bool { return b.fleet.Snapshot().NumAccepting() == 1 })
		if _, err := b.sendProbe(b.fleet.Snapshot().Comets[0], time.Minute); err != nil {
			t.Errorf("got %v, want a response to the probe", err)
		}
	})
}

func TestOrdersUseTheFirstPath(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		var path atomic.Value
		a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
			path.Store(r.URL.Path)
			io.WriteString(w, "{}")
		})
		members := gossipOf(a)
		members.View().Nodes[0].MoveKey = "key"
		b := runBalancer(t, twoPathsConfig(), members)
		b.sendOrder(b.comet(a), order{verb: movewire.Report, timeout: time.Minute})
		if got := path.Load(); got != "/cometd" {
			t.Errorf("got an order at %v, want it at /cometd", got)
		}
	})
}

func TestHandshakeOnAWebSocketTakesAPlaceOfItsPath(t *testing.T) {
	testenv.NeedVirtualTime(t)
	for path, want := range map[string]bool{"/cometd": true, "/devices": false} {
		t.Run(path[1:], func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
					conn, err := upgrader.Upgrade(w, r, nil)
					if err != nil {
						return
					}
					defer conn.Close()
					conn.ReadMessage()
					conn.ReadMessage()
				})
				b := startWithComets(t, twoPathsConfig(), a)
				b.dial(path).WriteMessage(websocket.TextMessage, []byte(handshakeBody))
				time.Sleep(100 * time.Millisecond)
				if got := resourcesOf(b.comet(a)).handshakes.Status().Held > 0; got != want {
					t.Errorf("it has a place of the first path: %t, want %t", got, want)
				}
			})
		})
	}
}

func TestEmbeddedBalancerIsReadyOnlyWhileItRuns(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b, err := New(quickConfig(), gossipOf(newFakeComet(t, "a", answerOK)))
		if err != nil {
			t.Fatal(err)
		}
		expect := func(when string, want int) {
			var ctx fasthttp.RequestCtx
			ctx.Request.SetRequestURI("/cometd/readyz")
			if isAnswered := b.serveReadyCheck(&ctx); !isAnswered || ctx.Response.StatusCode() != want {
				t.Errorf("%s: answered: %t, with status %d; want %d", when, isAnswered, ctx.Response.StatusCode(), want)
			}
		}
		expect("before the start", http.StatusServiceUnavailable)
		r := startBalancer(t, b)
		r.until("it is ready", b.Ready)
		expect("while it runs", http.StatusOK)
		r.stop()
		expect("after the stop", http.StatusServiceUnavailable)
	})
}
