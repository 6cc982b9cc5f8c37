package demo

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/cmd/balancer/internal/demopage"
	"github.com/halleycomet/halley/internal/net/testhook"
	"github.com/halleycomet/halley/internal/test/memstore"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/sticky"
)

const (
	patience  = time.Minute
	pollPause = 50 * time.Millisecond
)

// memoryStorage stands in for NATS in virtual time.
type memoryStorage struct{ log *memstore.Log }

func (memoryStorage) Run(ctx context.Context) error {
	<-ctx.Done()
	return nil
}

func (memoryStorage) Ready() <-chan struct{} {
	ready := make(chan struct{})
	close(ready)
	return ready
}

func (s memoryStorage) connect(*cutter, *zap.Logger) (storeClient, error) {
	return memoryClient{s.log.Conn()}, nil
}

type memoryClient struct{ *memstore.Conn }

func (memoryClient) Run(context.Context) error { return nil }

// runInMemory is Run with a memoryStorage.
func runInMemory(ctx context.Context, cfg Config) error {
	listener, err := testhook.Listen(ctx, cfg.Listen)
	if err != nil {
		return err
	}
	defer listener.Close()
	d, err := newDemo(ctx, cfg, listener, memoryStorage{memstore.New()})
	if err != nil {
		return err
	}
	return d.run(ctx)
}

// running is a demo whose greeting was read.
type running struct {
	t    *testing.T
	base string
	end  func() error
}

// start runs a demo until the test ends. It has NATS only in real time.
func start(t *testing.T, comets int) *running {
	t.Helper()
	run := Run
	if testenv.Virtual(t) {
		run = runInMemory
	}
	ctx, cancel := context.WithCancel(testenv.Context(t))
	said, out := io.Pipe()
	cfg := DefaultConfig()
	cfg.Listen, cfg.Comets, cfg.Out = "127.0.0.1:0", comets, out
	ended := make(chan error, 1)
	go func() {
		err := run(ctx, cfg)
		out.CloseWithError(io.EOF)
		ended <- err
	}()
	r := &running{t: t, end: func() error {
		cancel()
		err := <-ended
		ended <- err
		return err
	}}
	t.Cleanup(func() { r.end() })
	lines := bufio.NewScanner(said)
	if !lines.Scan() {
		t.Fatalf("the demo ended: %v", r.end())
	}
	_, base, ok := strings.Cut(lines.Text(), "running at ")
	if !ok {
		t.Fatalf("the first line is %q", lines.Text())
	}
	go io.Copy(io.Discard, said)
	r.base = base
	return r
}

func (r *running) ask(method, path string, header http.Header) (int, http.Header, string) {
	r.t.Helper()
	req, err := http.NewRequest(method, r.base+path, nil)
	if err != nil {
		r.t.Fatal(err)
	}
	req.Header = header
	req.Close = true
	resp, err := testenv.Client(r.t).Do(req)
	if err != nil {
		r.t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		r.t.Fatal(err)
	}
	return resp.StatusCode, resp.Header, string(body)
}

// until waits until the comets are as wanted.
func (r *running) until(what string, wanted func([]demopage.Comet) bool) (comets []demopage.Comet) {
	r.t.Helper()
	var body string
	testenv.Until(r.t, patience, what, func() bool {
		time.Sleep(pollPause)
		_, _, body = r.ask(http.MethodGet, "/demo/comets", nil)
		comets = nil
		if err := json.Unmarshal([]byte(body), &comets); err != nil {
			r.t.Fatalf("%s: %v", body, err)
		}
		return wanted(comets)
	}, func() string { return body })
	return comets
}

func healthy(n int) func([]demopage.Comet) bool {
	return func(comets []demopage.Comet) bool {
		found := 0
		for _, c := range comets {
			if c.State == "healthy" {
				found++
			}
		}
		return found == n
	}
}

func TestStopAndStart(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		r := start(t, 3)
		before := r.until("three are healthy", healthy(3))
		if status, _, body := r.ask(http.MethodPost, "/demo/comets/comet-2/stop", nil); status != http.StatusNoContent {
			t.Fatalf("stop: %d %s", status, body)
		}
		down := r.until("two are healthy", healthy(2))
		if c := down[1]; c.Running || c.State != "down" || c.Tag != "" {
			t.Errorf("the stopped comet is %+v", c)
		}
		if status, _, _ := r.ask(http.MethodPost, "/demo/comets/comet-2/stop", nil); status != http.StatusConflict {
			t.Errorf("stop of a stopped comet: %d", status)
		}
		if status, _, body := r.ask(http.MethodPost, "/demo/comets/comet-2/start", nil); status != http.StatusNoContent {
			t.Fatalf("start: %d %s", status, body)
		}
		after := r.until("three are healthy again", healthy(3))
		if after[1].Tag == before[1].Tag || after[1].URL == before[1].URL {
			t.Errorf("it came back as the same incarnation: %+v", after[1])
		}
	})
}

// A killed comet sends no goodbye, so the gossip has to detect the failure.
func TestStopSaysGoodbyeToNobody(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		listener := testenv.Listen(t)
		cfg := DefaultConfig()
		cfg.Comets, cfg.Log = 2, zap.NewNop()
		d, err := newDemo(testenv.Context(t), cfg, listener, memoryStorage{memstore.New()})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(testenv.Context(t))
		ended := make(chan error, 1)
		go func() { ended <- d.run(ctx) }()
		defer func() {
			cancel()
			<-ended
		}()
		state := func(v *cluster.View, tag string) cluster.State {
			for _, n := range v.Nodes {
				if n.Tag == tag {
					return n.State
				}
			}
			return 0
		}
		tag := ""
		deadline := time.After(patience)
		for views := d.members.Watch(ctx); ; {
			select {
			case v := <-views:
				if tag == "" {
					if l := d.nodes[0].current(); l != nil && state(v, string(l.Server().Tag())) == cluster.Up {
						tag = string(l.Server().Tag())
						go d.nodes[0].kill()
					}
					continue
				}
				switch got := state(v, tag); got {
				case cluster.Up:
				case cluster.Failed:
					return
				default:
					t.Fatalf("the stopped comet is said to be %v", got)
				}
			case <-deadline:
				t.Fatal("nobody ever found out")
			}
		}
	})
}

func TestMoveNamesAnotherHealthyComet(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		r := start(t, 2)
		r.until("two are healthy", healthy(2))
		status, header, body := r.ask(http.MethodPost, "/demo/move?from=comet-1", nil)
		cookie := header.Get("Set-Cookie")
		if status != http.StatusNoContent || !strings.HasPrefix(cookie, "BAYEUX_BROWSER=") {
			t.Fatalf("%d %s, cookie %q", status, body, cookie)
		}
		value, _, _ := strings.Cut(strings.TrimPrefix(cookie, "BAYEUX_BROWSER="), ";")
		if got := r.pinned(value); got != "comet-2" {
			t.Errorf("the cookie leads to %s", got)
		}
		r.ask(http.MethodPost, "/demo/comets/comet-2/stop", nil)
		r.until("one is healthy", healthy(1))
		if status, _, _ := r.ask(http.MethodPost, "/demo/move?from=comet-1", nil); status != http.StatusConflict {
			t.Errorf("a move to nobody: %d", status)
		}
	})
}

// pinned handshakes with a cookie and returns the comet that it led to.
func (r *running) pinned(cookie string) string {
	r.t.Helper()
	req, err := http.NewRequest(http.MethodPost, r.base+Path, strings.NewReader(`[{"channel":"/meta/handshake","version":"1.0","id":"1"}]`))
	if err != nil {
		r.t.Fatal(err)
	}
	req.AddCookie(&http.Cookie{Name: "BAYEUX_BROWSER", Value: cookie})
	req.Close = true
	resp, err := testenv.Client(r.t).Do(req)
	if err != nil {
		r.t.Fatal(err)
	}
	defer resp.Body.Close()
	var replies []struct{ ClientID string }
	if err := json.NewDecoder(resp.Body).Decode(&replies); err != nil || len(replies) != 1 {
		r.t.Fatalf("%v %v", replies, err)
	}
	for _, c := range r.until("known", func([]demopage.Comet) bool { return true }) {
		if c.Tag != "" && strings.HasPrefix(replies[0].ClientID, c.Tag) {
			return c.Name
		}
	}
	return "nobody"
}

// Browsers of one machine have one address, and still come to different comets.
func TestThePageSpreadsNewBrowsers(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		r := start(t, 3)
		r.until("three are healthy", healthy(3))
		given := func(had string) string {
			header := http.Header{}
			if had != "" {
				header.Set("Cookie", "BAYEUX_BROWSER="+had)
			}
			_, header, _ = r.ask(http.MethodGet, "/", header)
			value, _, _ := strings.Cut(strings.TrimPrefix(header.Get("Set-Cookie"), "BAYEUX_BROWSER="), ";")
			return value
		}
		first := given("")
		seen := map[string]bool{r.pinned(first): true, r.pinned(given("")): true, r.pinned(given("")): true}
		if len(seen) != 3 {
			t.Errorf("three browsers are on %v", seen)
		}
		if again := given(first); again != "" {
			t.Errorf("a browser that has a cookie got %q", again)
		}
		// The cookie of another cloud on this machine: browsers share cookies between ports.
		if other := given(sticky.NewCookie(sticky.NameTag("elsewhere"))); other == "" {
			t.Error("a browser whose cookie names no comet here got none")
		}
		r.ask(http.MethodPost, "/demo/comets/comet-2/stop", nil)
		r.until("two are healthy", healthy(2))
		for range 3 {
			if tag, _, _ := sticky.SplitCookie(given("")); tag == sticky.NameTag("comet-2") {
				t.Error("a browser was sent to a comet that is down")
			}
		}
	})
}

func TestWhoMayCommand(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		r := start(t, 1)
		port := r.base[strings.LastIndexByte(r.base, ':')+1:]
		for origin, want := range map[string]int{
			"http://localhost:" + port: http.StatusConflict, // it may; there is nowhere to move to
			"http://127.0.0.1:" + port: http.StatusConflict,
			"http://evil.example":      http.StatusForbidden,
			"http://localhost:1":       http.StatusForbidden,
			"null":                     http.StatusForbidden,
		} {
			status, header, _ := r.ask(http.MethodPost, "/demo/move?from=comet-1", http.Header{"Origin": {origin}})
			if status != want {
				t.Errorf("origin %s: %d, want %d", origin, status, want)
			}
			if allowed := header.Get("Access-Control-Allow-Origin") == origin; allowed != (want != http.StatusForbidden) {
				t.Errorf("origin %s: Access-Control-Allow-Origin %q", origin, header.Get("Access-Control-Allow-Origin"))
			}
		}
		for path, want := range map[string]int{"/demo/comets/none/stop": 404, "/demo/comets/none/drain": 404, "/demo/comets/none/start": 404, "/demo/comets/comet-1/kick": 404, "/demo/x": 404} {
			if status, _, _ := r.ask(http.MethodPost, path, nil); status != want {
				t.Errorf("%s: %d, want %d", path, status, want)
			}
		}
		status, header, body := r.ask(http.MethodGet, "/", nil)
		if status != http.StatusOK || !strings.Contains(body, "<title>") || !strings.Contains(header.Get("Content-Security-Policy"), "default-src 'self'") {
			t.Errorf("the page: %d, %v", status, header)
		}
	})
}

// On loopback, every name of this machine is an allowed origin. Elsewhere only the demo's own host is.
func TestPageOrigins(t *testing.T) {
	for at, want := range map[string]string{
		"127.0.0.1:80": "http://localhost:80 http://127.0.0.1:80 http://[::1]:80",
		"127.0.0.7:81": "http://localhost:81 http://127.0.0.1:81 http://[::1]:81 http://127.0.0.7:81",
		"0.0.0.0:80":   "", "192.0.2.7:80": "",
	} {
		if got := strings.Join(pageOrigins(net.TCPAddrFromAddrPort(netip.MustParseAddrPort(at))), " "); got != want {
			t.Errorf("%s: %s, want %s", at, got, want)
		}
	}
}

// With real sockets and NATS, a comet can be killed and started again, and the demo cleans up after itself.
func TestEndsWithNothingLeft(t *testing.T) {
	testenv.NoLeaks(t)
	temporary := t.TempDir()
	t.Setenv("TMPDIR", temporary)
	r := start(t, 1)
	r.until("it is healthy", healthy(1))
	r.press("comets/comet-1/kill", http.StatusNoContent)
	r.until("none is healthy", healthy(0))
	r.press("comets/comet-1/start", http.StatusNoContent)
	r.until("it is healthy again", healthy(1))
	if has, _ := os.ReadDir(temporary); len(has) != 1 {
		t.Errorf("the temporary directory has %v, want that of the store", has)
	}
	if err := r.end(); err != nil {
		t.Error(err)
	}
	if left, _ := os.ReadDir(temporary); len(left) != 0 {
		t.Errorf("left behind: %v", left)
	}
}

func TestMistakesInTheConfiguration(t *testing.T) {
	cfg := DefaultConfig()
	cfg.Listen, cfg.Comets = "8080", 33
	err := cfg.Validate()
	for _, want := range []string{"listen: ", "comets: 33"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v says nothing of %q", err, want)
		}
	}
}

func TestTakenPort(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		taken := testenv.Listen(t)
		cfg := DefaultConfig()
		cfg.Listen = taken.Addr().String()
		if err := Run(testenv.Context(t), cfg); err == nil || !strings.Contains(err.Error(), "listen: ") || !strings.Contains(err.Error(), cfg.Listen) {
			t.Errorf("a taken port: %v", err)
		}
	})
}

func TestMain(m *testing.M) {
	testenv.SideBySide()
	m.Run()
}
