package balancer

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fasthttp/websocket"
	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/movewire"
)

func twoPathsConfig() Config {
	cfg := crowdConfig()
	cfg.Path = "/cometd/*, /devices"
	return cfg
}

// withDevices is a server whose first endpoint accepts everybody.
func withDevices(devices http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		if strings.HasPrefix(r.URL.Path, "/devices") {
			devices(w, r)
		} else {
			io.WriteString(w, acceptedHandshake)
		}
	}
}

func TestPollOfFourMinutesSucceedsAtAFurtherPath(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		v := newVirtualNet(t)
		cfg := DefaultConfig()
		cfg.Path = "/first,/cometd"
		cfg.Comets = []string{v.comet("a", func(w http.ResponseWriter, _ *http.Request) {
			time.Sleep(4 * time.Minute)
			io.WriteString(w, "[]")
		}).url()}
		_, conn := v.run(cfg, nil)
		conn.SetDeadline(time.Time{})
		io.WriteString(conn, rawRequest(connectBody("1", "s"), "Connection: close\r\n"))
		if got, _ := io.ReadAll(conn); !strings.HasSuffix(string(got), "\r\n\r\n[]") {
			t.Errorf("got %q, want the server's response", got)
		}
	})
}

// Only one server's endpoint fails here, which is the stronger reason to move its browsers.
func TestFailingFurtherPathCostsNothingAtTheFirst(t *testing.T) {
	for name, devices := range map[string]http.HandlerFunc{
		"errors": respondChunked(http.StatusServiceUnavailable, ""),
		"resets": func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		"hangs":  func(http.ResponseWriter, *http.Request) { time.Sleep(7 * time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			testenv.NeedVirtualTime(t)
			testenv.Run(t, func(t *testing.T) {
				sick := newFakeComet(t, "sick", withDevices(devices))
				well := newFakeComet(t, "well", respondChunked(http.StatusOK, acceptedHandshake))
				b := startWithFastPathIf(t, true, twoPathsConfig(), sick, well)
				transitions := b.scrape("comet_transitions_total")
				var all sync.WaitGroup
				for i := range 60 {
					body := []string{handshakeBody, publishBody("1", clientIP(i).String())}[i%2]
					all.Go(func() { b.do(http.MethodPost, "/devices", body, b.cookieOf(sick), fromClient(i)) })
				}
				time.Sleep(100 * time.Millisecond)
				began := time.Now()
				b.post(handshakeBody, b.cookieOf(sick))
				took := time.Since(began)
				all.Wait()
				transitions = b.scrape("comet_transitions_total") - transitions
				failures := b.scrape("comet_handshakes_total", "result=error")
				if took > 100*time.Millisecond || transitions > 0 || failures > 0 || well.requests() > 0 {
					t.Errorf("a handshake waited for %v, with %v changes of state, %v failed handshakes and %d requests at the other server; want none",
						took, transitions, failures, well.requests())
				}
				warnings := strings.Join(b.CometsNamed(sick.url())[0].Warnings, "\n")
				if hasFailed := name != "hangs"; strings.Contains(warnings, "other than the first") != hasFailed {
					t.Errorf("got the warnings %q, want one about the endpoint: %t", warnings, hasFailed)
				}
			})
		})
	}
}

func TestLongestPathIsTheEndpoint(t *testing.T) {
	t.Parallel()
	conf := configSnapshot{paths: []string{"/a", "/a/b", "/"}}
	for target, want := range map[string]int{"/a/connect": 0, "/a/b/connect": 1, "/c": 2} {
		var h fasthttp.RequestHeader
		h.SetRequestURI(target)
		if got := conf.endpointOf(&h); got != want {
			t.Errorf("%s belongs to endpoint %d, want %d", target, got, want)
		}
	}
}

func TestReadyCheckIsAnsweredBelowTheFirstPath(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		paths, method, target string
		notReady              error
		want                  int
	}{
		{"/cometd,/devices", "GET", "/cometd/readyz?x", nil, 200},
		{"/cometd", "HEAD", "/cometd/readyz", nil, 200},
		{"/cometd", "GET", "/cometd/readyz", errors.New("secret"), 503},
		{"/cometd", "POST", "/cometd/readyz", nil, 418},
		{"/cometd", "GET", "/cometd/a/readyz", nil, 418},
		{"/cometd,/devices", "GET", "/devices/readyz", nil, 418},
		{"/", "GET", "/readyz", nil, 418},
	} {
		testenv.Run(t, func(t *testing.T) {
			cfg := quickConfig()
			cfg.Path = c.paths
			cfg.Comets = []string{newFakeComet(t, "a", respondChunked(http.StatusTeapot, "")).url()}
			b, err := New(cfg, nil)
			if err != nil {
				t.Fatal(err)
			}
			if c.notReady != nil {
				b.SetReadyCheck(func() error { return c.notReady })
			}
			r := startBalancer(t, b)
			r.until("the balancer is ready", b.Ready)
			if got, err := r.do(c.method, c.target, ""); err != nil || got.status != c.want || strings.Contains(got.body, "secret") {
				t.Errorf("%+v: got %+v and the error %v", c, got, err)
			}
		})
	}
}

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

func TestRebalancingKnowsOfSeveralPaths(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		for paths, want := range map[string]bool{"/cometd": false, "/cometd,/devices": true} {
			cfg := quickConfig()
			cfg.Path = paths
			b := startWithComets(t, cfg, newFakeComet(t, "a", answerOK))
			owner := drainOwner{b.Balancer}
			if got := owner.Settings().HasSeveralPaths; got != want {
				t.Errorf("%s counts as several paths: %v, want %v", paths, got, want)
			}
		}
	})
}
