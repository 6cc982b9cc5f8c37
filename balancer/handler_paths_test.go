package balancer

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/valyala/fasthttp"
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
