package backend

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/test/testenv"
)

var secret = "whsec_" + base64.StdEncoding.EncodeToString(bytes.Repeat([]byte("k"), 32))

func newClient(t *testing.T, cfg Config) *Client {
	t.Helper()
	cfg.Secret = secret
	c, err := New(cfg, new(comet.DefaultConfig()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Run(t.Context()) })
	return c
}

func (c *Client) try(ctx context.Context, l *lane, party string) error {
	_, err := ask(ctx, c, question{l, sender{party: party}, "publish", "hunter2", classBrief}, readPermission)
	return err
}

// The signatures are those that the Python package standardwebhooks 1.4.2 makes.
func TestSignature(t *testing.T) {
	keys, err := parseSecrets(secret + ", whsec_" + strings.Repeat("A", 32))
	const want = "v1,+pT1EW/QhLjny+qcQhbf1IbHESb0Gs2XUEDOIwNmkrk= v1,86YMRJldQcJFWIS7dpzrFmPDqTlQ6/gxKbM3O+lUSYU="
	if got := sign(keys, "msg_1", "1700000000", []byte(`{"a":"é"}`)); err != nil || got != want {
		t.Errorf("%s, %v", got, err)
	}
}

func TestValidate(t *testing.T) {
	const url = "https://app.example/halley"
	for _, c := range []struct {
		cfg          Config
		origin, want string
	}{
		{Config{}, "*", ""},
		{Config{URL: "http://[::1]:80", Secret: secret, Channels: []string{"/service/**"}}, "*", ""},
		{Config{URL: url, Secret: secret, Cookie: "__Host-id"}, "https://*.app.example", ""},
		{Config{URL: url, Secret: secret, Cookie: "id"}, "*", "backend-cookie"},
		{Config{URL: url, Secret: secret, Cookie: "id"}, " null", "backend-cookie"},
		{Config{URL: url, Secret: secret, Cookie: "id=hunter2"}, "", "backend-cookie"},
		{Config{Cookie: "id"}, "", "backend-cookie"},
		{Config{Channels: []string{"/service/a"}}, "", "backend-channels"},
		{Config{URL: url, Secret: secret, Channels: []string{"/chat"}}, "", "backend-channels"},
		{Config{URL: url, Secret: secret, Channels: []string{"/service/oort"}}, "", "backend-channels"},
		{Config{URL: "http://backend:8000", Secret: secret}, "", ""},
		{Config{URL: "backend:8000", Secret: secret}, "", "backend-url"},
		{Config{URL: "ws://app.example/?hunter2", Secret: secret}, "", "backend-url"},
		{Config{URL: "https://a:hunter2 @", Secret: secret}, "", "backend-url"},
		{Config{URL: url}, "", "backend-secret"},
		{Config{URL: url, Secret: secret + ",whsec_hunter22"}, "", "backend-secret"},
		{Config{URL: url, Secret: strings.TrimPrefix(secret, "whsec_")}, "", "backend-secret"},
	} {
		server := comet.DefaultConfig()
		server.Origins = []string{c.origin}
		err := c.cfg.Validate(&server)
		if text := fmt.Sprint(err); (err == nil) != (c.want == "") || !strings.HasPrefix(text, c.want) || strings.Contains(text, "hunter2") {
			t.Errorf("%+v with origin %q: %v, want an error about %q", c.cfg, c.origin, err, c.want)
		}
	}
}

func TestOnlyHTTPSGoesThroughAProxy(t *testing.T) {
	for url, want := range map[string]bool{"https://app.example": true, "http://backend:8000": false} {
		if got := newClient(t, Config{URL: url}).cfg.Transport.(*http.Transport).Proxy != nil; got != want {
			t.Errorf("%s: %v", url, got)
		}
	}
}

func TestWidest(t *testing.T) {
	got := withoutCovered([]string{"/service/a/b", "/service/a/*", "/service/a/**", "/service/a/c", "/service/a", "/service/a"})
	if !slices.Equal(got, []string{"/service/a/**", "/service/a"}) {
		t.Error(got)
	}
}

func TestOverHTTP(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if _, password, _ := r.BasicAuth(); password != "hunter2" {
				t.Errorf("%s has the password %q", r.URL.Path, password)
			}
			body, _ := io.ReadAll(r.Body)
			keys, _ := parseSecrets(secret)
			id, at := r.Header.Get("webhook-id"), r.Header.Get("webhook-timestamp")
			seconds, _ := strconv.ParseInt(at, 10, 64)
			if id == "" || time.Since(time.Unix(seconds, 0)).Abs() > time.Hour || r.Header.Get("webhook-signature") != sign(keys, id, at, body) {
				t.Errorf("%s is not signed: %v", body, r.Header)
			}
			switch r.URL.Path {
			case "/redirect":
				w.Header().Set("Location", "/yes")
				w.WriteHeader(http.StatusTemporaryRedirect)
			case "/cut":
				w.Header().Set("Content-Length", "100")
			case "/echo":
				w.Write(body)
				return
			}
			io.WriteString(w, `{"allow":true}`)
			for r.URL.Path == "/endless" && r.Context().Err() == nil {
				io.WriteString(w, strings.Repeat(" ", 4096))
			}
		})
		plain, untrusted := testenv.Serve(t, handler).URL, testenv.Unstarted(t, handler)
		untrusted.Config.ErrorLog = zap.NewStdLog(zap.NewNop())
		untrusted.StartTLS()
		for url, want := range map[string]string{
			plain + "/yes": "yes", plain + "/redirect": "-", plain + "/cut": "-", plain + "/echo": "-", plain + "/endless": "-",
			untrusted.URL + "/yes": "-", untrusted.URL + "/trusted": "yes", "http://" + testenv.Addr(t) + "/": "-",
		} {
			core, logged := observer.New(zap.DebugLevel)
			c := newClient(t, Config{URL: strings.Replace(url, "//", "//me:hunter2@", 1) + "?hunter2", Log: zap.New(core)})
			transport := c.cfg.Transport.(*http.Transport)
			transport.DialContext = testenv.Dialer(t)
			if strings.HasSuffix(url, "/trusted") {
				transport.TLSClientConfig = untrusted.Client().Transport.(*http.Transport).TLSClientConfig
			}
			if err := c.try(t.Context(), c.permits, "ann"); verdict(err) != want || errors.Is(err, errTooLarge) != strings.HasSuffix(url, "/endless") {
				t.Errorf("%s: %v", url, err)
			}
			if text := fmt.Sprint(logged.All()); strings.Contains(text, "hunter2") || (logged.Len() == 1) != (want == "-") {
				t.Errorf("%s: the log has %s", url, text)
			}
		}
	})
}

// The backend dies on the second request, which comes over a kept connection.
func TestOnlyCallsAreNeverRepeated(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		for _, call := range []bool{true, false} {
			var requests atomic.Int64
			c := newClient(t, Config{URL: testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				if requests.Add(1) == 2 {
					panic(http.ErrAbortHandler)
				}
				io.WriteString(w, `{"allow":true}`)
			})).URL})
			c.cfg.Transport.(*http.Transport).DialContext = testenv.Dialer(t)
			l := c.permits
			if call {
				l = c.calls
			}
			if first, second := c.try(t.Context(), l, "ann"), c.try(t.Context(), l, "ann"); first != nil || (second != nil) != call {
				t.Errorf("call %v: %v, then %v, after %d requests", call, first, second, requests.Load())
			}
		}
	})
}

// fake is a backend that says yes with a status, after a delay.
type fake struct {
	status, delay, requests, running atomic.Int64
}

func (f *fake) RoundTrip(r *http.Request) (*http.Response, error) {
	f.requests.Add(1)
	f.running.Add(1)
	defer f.running.Add(-1)
	select {
	case <-time.After(time.Duration(f.delay.Load())):
		return &http.Response{StatusCode: int(f.status.Load()), Body: io.NopCloser(strings.NewReader(`{"allow":true}`))}, nil
	case <-r.Context().Done():
		return nil, context.Cause(r.Context())
	}
}

// startFake returns a client of a fake backend. It must be called in testenv.Run.
func startFake(t *testing.T, status int, delay time.Duration) (*Client, *fake) {
	f := new(fake)
	f.status.Store(int64(status))
	f.delay.Store(int64(delay))
	c := newClient(t, Config{URL: "https://app.example", Transport: f})
	t.Cleanup(func() {
		time.Sleep(callTimeout) // for the requests that nobody waits for
		c.permits.mu.Lock()
		defer c.permits.mu.Unlock()
		if l := c.permits; l.entered != 0 || len(l.shares) != 0 || len(l.running) != 0 || l.gates[classBrief.gate].isTaken {
			t.Errorf("%d requests of %d parties are left, %d running", l.entered, len(l.shares), len(l.running))
		}
	})
	return c, f
}

func TestHerdIsBounded(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		c, f := startFake(t, 200, 900*time.Millisecond)
		var all sync.WaitGroup
		var busy atomic.Int64
		for i := range maxEntered + 10 {
			all.Go(func() {
				if errors.Is(c.try(t.Context(), c.permits, fmt.Sprint(i)), errBusy) {
					busy.Add(1)
				}
			})
		}
		synctest.Wait()
		if f.running.Load() != maxRunning || busy.Load() != 10 {
			t.Errorf("%d run, and %d are turned away at once", f.running.Load(), busy.Load())
		}
		if err := c.try(t.Context(), c.handshakes, "ann"); err != nil {
			t.Errorf("in another lane: %v", err)
		}
		all.Wait()
		if want := int64(maxEntered + 10 - 3*maxRunning); busy.Load() != want { // three turns begin within maxWait
			t.Errorf("%d were busy, want %d", busy.Load(), want)
		}
	})
}

func TestOnePartyDelaysNoOther(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		c, f := startFake(t, 200, time.Second)
		var all sync.WaitGroup
		defer all.Wait()
		for range maxEntered {
			all.Go(func() { _ = c.try(t.Context(), c.permits, "greedy") })
		}
		synctest.Wait()
		if f.running.Load() != maxPartyRunning {
			t.Errorf("%d run", f.running.Load())
		}
		start := time.Now()
		if err := c.try(t.Context(), c.permits, "ann"); err != nil || time.Since(start) != time.Second {
			t.Errorf("after %v: %v", time.Since(start), err)
		}
	})
}

func TestFewProbesWhileDown(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		c, f := startFake(t, 503, 0)
		for range 1000 {
			time.Sleep(10 * time.Millisecond)
			if err := c.try(t.Context(), c.permits, "ann"); verdict(err) != "-" {
				t.Fatal(err)
			}
		}
		if n := f.requests.Load(); n != failuresUntilDown+9 {
			t.Errorf("%d requests in 10 s", n)
		}
		f.status.Store(200)
		time.Sleep(probePause)
		for range 3 {
			if err := c.try(t.Context(), c.permits, "ann"); err != nil {
				t.Error(err)
			}
		}
	})
}

// A backend that is down gets only a few probes. When it recovers, all clients are served again.
func TestCrowdSparesABackendThatIsDown(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		c, f := startFake(t, 502, 0)
		for i := range 1000 {
			time.Sleep(10 * time.Millisecond)
			_ = c.try(t.Context(), c.permits, fmt.Sprint(i))
		}
		if n := f.requests.Load(); n != maxSuspects+9 {
			t.Errorf("%d requests in 10 s", n)
		}
		f.status.Store(200)
		time.Sleep(probePause)
		for i := range 1000 {
			if err := c.try(t.Context(), c.permits, fmt.Sprint(i)); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestAbandonedRequestsKeepTheirPlaces(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		c, _ := startFake(t, 200, 2*time.Second)
		impatient, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := c.try(impatient, c.permits, "ann"); !errors.Is(err, errAbandoned) || len(c.permits.running) != 1 {
			t.Errorf("%v, and %d are running", err, len(c.permits.running))
		}
	})
}

// picky passes the requests that name a poison to another backend.
type picky struct{ sound, poisoned *fake }

func (p picky) RoundTrip(r *http.Request) (*http.Response, error) {
	if body, _ := io.ReadAll(r.Body); bytes.Contains(body, []byte("poison")) {
		return p.poisoned.RoundTrip(r)
	}
	return p.sound.RoundTrip(r)
}

func TestPoisonOfAFewHarmsNoOther(t *testing.T) {
	for name, delay := range map[string]time.Duration{"hangs": time.Hour, "fails": 0} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				c, sound := startFake(t, 200, 0)
				poisoned := new(fake)
				poisoned.status.Store(http.StatusServiceUnavailable)
				poisoned.delay.Store(int64(delay))
				c.cfg.Transport = picky{sound, poisoned}
				var all sync.WaitGroup
				defer all.Wait()
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				for i := range 48 {
					all.Go(func() {
						for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
							_, _ = ask(ctx, c, question{c.permits, sender{party: fmt.Sprint(i % 6)}, "publish", "poison", classBrief}, readPermission)
						}
					})
				}
				time.Sleep(3 * questionTimeout) // until each has failed once
				for range 20 {
					time.Sleep(730 * time.Millisecond)
					start := time.Now()
					if err := c.try(t.Context(), c.permits, "ann"); err != nil || time.Since(start) > 0 {
						t.Fatalf("after %v: %v", time.Since(start), err)
					}
				}
			})
		})
	}
}

// After a failover, 500 users of one office come at once, and those who are turned away come again as Faye's client does.
func TestOfficeBehindOneAddressGetsIn(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		c, _ := startFake(t, 200, 50*time.Millisecond)
		start := time.Now()
		var all sync.WaitGroup
		for range 500 {
			all.Go(func() {
				for c.try(t.Context(), c.handshakes, "office") != nil {
					time.Sleep(5 * time.Second)
				}
			})
		}
		all.Wait()
		if took := time.Since(start); took > 20*time.Second {
			t.Errorf("it took %v", took)
		}
	})
}

func TestSessionsOfOneAddressHoldBackNoOther(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		c, f := startFake(t, 503, 0)
		for i := range 2 * maxSuspects {
			_, _ = ask(t.Context(), c, question{c.permits, sender{"office", true, fmt.Sprint(i)}, "subscribe", "", classBrief}, readPermission)
		}
		f.status.Store(200)
		if err := c.try(t.Context(), c.permits, "ann"); err != nil || f.requests.Load() != maxSuspects+1 {
			t.Errorf("after %d requests: %v", f.requests.Load(), err)
		}
	})
}
