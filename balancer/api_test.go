package balancer

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/endpoint"
	"github.com/halleycomet/halley/internal/web/sticky"
)

const (
	apiPublish = endpoint.APIPath + "/publish"
	apiMessage = `{"channel":"/a","data":1}`
	apiBearer  = "Authorization: Bearer token"
	// endpointNotUp is the offer of an apiComet whose page works, but whose Bayeux endpoint does not yet.
	endpointNotUp = "not up"
)

// apiComet answers checks with its offer, and other requests with its name and the length of their body.
type apiComet struct {
	fakeComet
	offer   atomic.Value // string
	instead atomic.Value // func(http.ResponseWriter) bool, which may answer in its place
	got     atomic.Int64
}

func newAPIComet(t *testing.T, name, offer string) *apiComet {
	c := &apiComet{fakeComet: fakeComet{name: name, tag: sticky.NewTag()}}
	c.offer.Store(offer)
	c.addr = testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if r.UserAgent() == endpoint.CheckAgent {
			switch offer := c.offer.Load().(string); {
			case offer == "" || r.URL.Path == "/healthz":
			case offer == endpointNotUp:
				w.WriteHeader(http.StatusBadGateway)
			default:
				w.Header().Set(endpoint.APIHeader, offer)
			}
			io.WriteString(w, `[{"channel":"/meta/connect","successful":false}]`)
			return
		}
		c.got.Add(1)
		if instead, _ := c.instead.Load().(func(http.ResponseWriter) bool); instead == nil || !instead(w) {
			fmt.Fprint(w, name, " ", len(body))
		}
	})).Listener.Addr().String()
	return c
}

func (c *apiComet) leave(w http.ResponseWriter) bool {
	c.offer.Store(endpoint.APIElsewhere)
	w.Header().Set(endpoint.APIHeader, endpoint.APIElsewhere)
	w.WriteHeader(http.StatusServiceUnavailable)
	return true
}

// apiConfig lets a test name the client's address, and has the checks tell it nothing after the first.
func apiConfig() Config {
	cfg := quickConfig()
	cfg.TrustedProxies, cfg.CheckInterval, cfg.CheckTimeout = []string{"127.0.0.0/8"}, time.Hour, time.Minute
	return cfg
}

func (r *testBalancer) call(method, path, body string, headers ...string) *httpResult {
	r.t.Helper()
	a, err := r.do(method, path, body, append(headers, apiBearer)...)
	if err != nil {
		r.t.Fatal(err)
	}
	return a
}

func TestAPIGoesOnlyToCometsThatOfferIt(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*Config){
		"default":                func(*Config) {},
		"below the Bayeux path":  func(c *Config) { c.Path = "/" },
		"with checks for a page": func(c *Config) { c.Check, c.CheckPath = healthcheck.HTTP, "/healthz" },
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				gossiping, listed := newAPIComet(t, "gossiping", endpoint.APIOffered), newAPIComet(t, "listed", endpoint.APIOffered)
				older, foreign := newAPIComet(t, "older", ""), newAPIComet(t, "foreign", "")
				cfg := apiConfig()
				cfg.Comets = []string{listed.url(), foreign.url()}
				change(&cfg)
				b := runBalancer(t, cfg, gossipOf(&gossiping.fakeComet, &older.fakeComet))
				for i := range 40 {
					from := "X-Forwarded-For: " + fmt.Sprintf("10.%d.0.1", i)
					first := b.call("POST", apiPublish, apiMessage, from).body
					for _, path := range []string{apiPublish, "/cometd"} { // the second as with Faye
						if got := b.call("POST", path, apiMessage, from, "Connection: keep-alive").body; got != first {
							t.Fatalf("%s: %q, and before %q", path, got, first)
						}
					}
				}
				if older.got.Load()+foreign.got.Load() > 0 || gossiping.got.Load() == 0 || listed.got.Load() == 0 {
					t.Errorf("gossiping %d, listed %d, older %d, foreign %d", gossiping.got.Load(), listed.got.Load(), older.got.Load(), foreign.got.Load())
				}
			})
		})
	}
}

// A balancer that has started during an outage knows no more than one in front of a site without comets.
func TestAPITokenStaysFromTheApplicationBeforeAnyCometIsKnown(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		app := newAPIComet(t, "app", "")
		b := startWithComets(t, apiConfig(), &app.fakeComet)
		got := b.call("POST", apiPublish, apiMessage)
		if got.status != 503 || !strings.HasPrefix(got.body, `{"error":"no_comet","message":"no comet with HALLEY_API_TOKEN`) || app.got.Load() > 0 {
			t.Errorf("got %d %s, and %d requests at the application; want no_comet and none", got.status, got.body, app.got.Load())
		}
		if got := b.call("POST", "/%68alley/v1/publish", apiMessage); got.status != 503 {
			t.Errorf("another spelling of the path got %d %s, want 503", got.status, got.body)
		}
		if got := b.call("POST", "/cometd", apiMessage); got.body != "app 25" {
			t.Errorf("a publish for a server such as Faye got %d %s, want that server's response", got.status, got.body)
		}
	})
}

func TestAPITokenStaysFromTheApplicationInAnUpgrade(t *testing.T) {
	t.Parallel()
	for _, path := range []string{"/cometd", "/"} {
		t.Run("with the Bayeux path "+path, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				app, cfg := newAPIComet(t, "app", ""), apiConfig()
				cfg.Path = path
				b := startWithComets(t, cfg, &app.fakeComet)
				got := b.call("GET", apiPublish, "", "Connection: Upgrade", "Upgrade: websocket",
					"Sec-WebSocket-Version: 13", "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==")
				if got.status != 503 || app.got.Load() > 0 {
					t.Errorf("got %d %s, and %d requests at the application; want 503 and none", got.status, got.body, app.got.Load())
				}
			})
		})
	}
}

func TestAPITokenStaysFromTheApplicationDuringALongOutage(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		ours, app, cfg := newAPIComet(t, "ours", endpoint.APIOffered), newAPIComet(t, "app", ""), apiConfig()
		cfg.Comets, cfg.CheckInterval = []string{app.url()}, time.Minute
		members := gossipOf(&ours.fakeComet)
		b := runBalancer(t, cfg, members)
		ours.offer.Store(endpoint.APIElsewhere)
		members.set()
		time.Sleep(time.Hour)
		b.until("the comet is forgotten", func() bool { return !b.has(&ours.fakeComet) })
		for _, path := range []string{apiPublish, "/cometd"} {
			if got := b.call("POST", path, apiMessage); got.status != 503 || !strings.Contains(got.body, "no_comet") {
				t.Errorf("%s: got %d %s, want 503 and no_comet", path, got.status, got.body)
			}
		}
		if n := app.got.Load(); n > 0 {
			t.Errorf("the application got %d requests with the token, want none", n)
		}
		next := newAPIComet(t, "next", endpoint.APIOffered)
		members.set(&next.fakeComet)
		b.until("a new comet takes the requests", func() bool { return b.call("POST", apiPublish, apiMessage).body == "next 25" })
	})
}

// The page belongs to the program that embeds the comet, so only the Bayeux endpoint tells of the API.
func TestChecksOfAPageFollowTheAPIOfAListedComet(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		embedded, cfg := newAPIComet(t, "embedded", endpointNotUp), quickConfig()
		cfg.Comets, cfg.Check, cfg.CheckPath = []string{embedded.url()}, healthcheck.HTTP, "/healthz"
		b := runBalancer(t, cfg, nil)
		for _, step := range []struct {
			offer string
			want  int
		}{{endpointNotUp, 503}, {endpoint.APIElsewhere, 503}, {endpoint.APIOffered, 200}, {"", 503}, {endpoint.APIOffered, 200}} {
			embedded.offer.Store(step.offer)
			time.Sleep(5 * cfg.CheckInterval)
			if got := b.call("POST", apiPublish, apiMessage); got.status != step.want {
				t.Errorf("with the offer %q: got %d %s, want %d", step.offer, got.status, got.body, step.want)
			}
		}
	})
}

func TestAPIRequestWaitsForTheFirstChecks(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		ours, foreign, cfg := newAPIComet(t, "ours", endpoint.APIOffered), newAPIComet(t, "foreign", ""), apiConfig()
		cfg.Comets, cfg.Limits.Hold = []string{foreign.url()}, time.Minute
		members := &fakeGossip{views: make(chan *cluster.View, 8), done: make(chan struct{})}
		members.set()
		starting, err := New(cfg, members)
		if err != nil {
			t.Fatal(err)
		}
		b, answers := startBalancer(t, starting), make(chan string)
		b.syncLoops()
		for i := range 8 {
			go func() {
				got, err := b.do("POST", []string{apiPublish, "/cometd"}[i%2], apiMessage, apiBearer, fmt.Sprintf("X-Forwarded-For: 10.%d.0.1", i))
				answers <- fmt.Sprint(got, err)
			}()
		}
		b.until("the requests wait", func() bool { return b.numWaiting() == 8 })
		members.set(&ours.fakeComet)
		close(members.done)
		for range 8 {
			if got := <-answers; !strings.Contains(got, "ours 25") {
				t.Error(got)
			}
		}
	})
}

// firstAndSecond returns a balancer, the comet to which it sends the test's requests, and the other one with the API.
func firstAndSecond(t *testing.T) (b *testBalancer, first, second *apiComet) {
	first, second = newAPIComet(t, "a", endpoint.APIOffered), newAPIComet(t, "b", endpoint.APIOffered)
	b = startWithComets(t, apiConfig(), &first.fakeComet, &second.fakeComet, &newAPIComet(t, "foreign", "").fakeComet)
	if b.call("POST", apiPublish, "").body == "b 0" {
		first, second = second, first
	}
	first.got.Store(0)
	return b, first, second
}

func TestAPIRequestLeavesACometThatLeaves(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		for _, path := range []string{apiPublish, "/cometd"} {
			b, first, second := firstAndSecond(t)
			first.instead.Store(first.leave)
			long := apiMessage + strings.Repeat(" ", 2*maxBufferedBody)
			for range 2 {
				got := b.call("POST", path, long)
				if got.body != fmt.Sprint(second.name, " ", len(long)) || got.header.Get(endpoint.APIHeader) != "" || first.got.Load() != 1 {
					t.Errorf("%s: %v; the first has had %d", path, got, first.got.Load())
				}
			}
			second.instead.Store(second.leave)
			got := b.call("POST", apiPublish, apiMessage)
			if got.status != 503 || !strings.HasPrefix(got.body, `{"error":"no_comet"`) || got.header.Get("Retry-After") == "" {
				t.Errorf("with no comet left: %v", got)
			}
		}
	})
}

func TestAPIRequestIsResentOnlyIfThatIsSafe(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b, first, second := firstAndSecond(t)
		first.instead.Store(func(w http.ResponseWriter) bool {
			if first.got.Load() > 1 {
				return false
			}
			conn, _ := hijack(w)
			resetConn(conn)
			return true
		})
		for _, c := range []struct {
			method, path, header, want string
			sent                       int64
		}{
			{"POST", apiPublish, "X: y", `{"error":"comet_lost"`, 1},
			{"POST", "/cometd", "X: y", "502::comet_lost", 1},
			{"DELETE", endpoint.APIPath + "/users/ann", "X: y", `{"error":"comet_lost"`, 1},
			{"POST", apiPublish, "Idempotency-Key: k", first.name + " 25", 2},
			{"GET", endpoint.APIPath + "/users/ann", "X: y", first.name + " 25", 2},
		} {
			first.got.Store(0)
			if got := b.call(c.method, c.path, apiMessage, c.header); !strings.Contains(got.body, c.want) || first.got.Load()+second.got.Load() != c.sent {
				t.Errorf("%+v: %v, sent %d times", c, got, first.got.Load()+second.got.Load())
			}
		}
	})
}

func TestBackendPublishWithoutAComet(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newFakeComet(t, "a", answerOK)
		b := startWithComets(t, quickConfig(), a)
		a.kill()
		if got := b.call(http.MethodPost, "/cometd", apiMessage); got.status != http.StatusServiceUnavailable || !strings.Contains(got.body, "503::no_comet") {
			t.Errorf("%d %s", got.status, got.body)
		}
	})
}

func TestContinueInJavasSpelling(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startWithComets(t, quickConfig(), newFakeComet(t, "a", answerOK))
		if got := b.raw("POST /p HTTP/1.1\r\nHost: h\r\nExpect: 100-Continue\r\nConnection: close\r\nContent-Length: 2\r\n\r\n[]"); !strings.HasPrefix(got, "HTTP/1.1 100 ") {
			t.Errorf("%q", got)
		}
	})
}
