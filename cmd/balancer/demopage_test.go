package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer"
	"github.com/halleycomet/halley/balancer/settings"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/cmd/balancer/internal/demopage"
	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

// With --demo-page, a missing token confines the admin listener to loopback. Without it, the balancer refuses to start.
func TestDemoPageWithoutAToken(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		empty := map[string]string{"HALLEY_ADMIN_TOKEN": ""} // as compose passes on what .env does not have
		args := []string{"--listen", "127.0.0.1:0", "--admin", "0.0.0.0:0", "--comets", fakeComet(t)}
		if c := start(t, empty, args...); c.wait(t) != 2 || !strings.Contains(c.stderr.String(), "HALLEY_ADMIN_TOKEN") {
			t.Errorf("without --demo-page: %s", c.stderr.String())
		}
		file := filepath.Join(t.TempDir(), "ports")
		c := start(t, empty, append(args, "--demo-page", "--port-file", file)...)
		ports := awaitPorts(t, c, file)
		if !strings.HasPrefix(ports.Admin, "127.0.0.1:") {
			t.Errorf("the admin is at %s", ports.Admin)
		}
		for path, want := range map[string]string{"/": "<h1>Halley</h1>", "/demo/comets": `"state":`, "/elsewhere": "a page"} {
			await(t, path+" has "+want, func() bool {
				resp, err := newHTTPClient(t).Get("http://" + ports.Listen + path)
				if err != nil {
					return false
				}
				defer resp.Body.Close()
				text, _ := io.ReadAll(resp.Body)
				return strings.Contains(string(text), want)
			})
		}
		resp, err := newHTTPClient(t).Post("http://"+ports.Listen+"/demo/comets/x/kill", "", nil)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != http.StatusNotFound {
			t.Errorf("kill of nobody: %d", resp.StatusCode)
		}
	})
}

// The admin address stays as configured if there is a token, or no --demo-page.
func TestWhereTheAdminOfADemonstrationIs(t *testing.T) {
	for _, c := range []struct {
		demoPage    bool
		token, want string
	}{{true, "", "127.0.0.1:9090"}, {true, "secret", "0.0.0.0:9090"}, {false, "", "0.0.0.0:9090"}} {
		set := settings.Declare(&cli.Settings{})
		set.DemoPage, set.AdminToken, set.Admin = c.demoPage, c.token, "0.0.0.0:9090"
		_ = set.Check()
		if set.Admin != c.want { // the error about missing comets does not matter here
			t.Errorf("%+v: the admin is at %s", c, set.Admin)
		}
	}
}

// Without --demo-page, the page's paths are forwarded to the comets.
func TestNoDemoPageUnlessAskedFor(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "ports")
		c := start(t, nil, "--listen", "127.0.0.1:0", "--comets", fakeComet(t), "--port-file", file)
		ports := awaitPorts(t, c, file)
		for _, path := range []string{"/", "/demo/state"} {
			await(t, path+" is the comet's", func() bool { return get(t, "http://"+ports.Listen+path) == "a page" })
		}
	})
}

// The page's own clients use the regular listener, also with TLS. The page uses the balancer's origins and cookie.
func TestDemoPageHasTheSettingsOfTheBalancer(t *testing.T) {
	t.Parallel()
	for name, args := range map[string][]string{
		"plain":           {"--listen", "127.0.0.1:0"},
		"TLS":             {"--listen", "127.0.0.1:0"},
		"TLS beside":      {"--listen", "127.0.0.1:0", "--tls-listen", "127.0.0.1:0"},
		"TLS and no more": {"--listen", "", "--tls-listen", "127.0.0.1:0"},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				if name != "plain" {
					cert, key := tlstest.New(t).Pair(t, t.TempDir(), time.Now().Add(time.Hour))
					args = append(args, "--tls-cert", cert, "--tls-key", key)
				}
				came := make(chan struct{}, 1)
				comet := testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					if text, _ := io.ReadAll(r.Body); strings.Contains(string(text), "/meta/handshake") {
						select {
						case came <- struct{}{}:
						default:
						}
					}
					io.WriteString(w, `[{"id":"1","channel":"/meta/connect","successful":false,"error":"402::session_unknown"}]`)
				}))
				file := filepath.Join(t.TempDir(), "ports")
				c := start(t, nil, append(args, "--demo-page", "--comets", comet.URL, "--port-file", file, "--origins", "http://show.example", "--browser-cookie-name", "HOME")...)
				ports := awaitPorts(t, c, file)
				select {
				case <-came:
				case <-time.After(patience):
					t.Fatalf("no client has come\n%s", c.stderr.String())
				}
				if name != "plain" {
					return
				}
				for origin, want := range map[string]int{"http://show.example": http.StatusNotFound, "http://evil.example": http.StatusForbidden} {
					req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+ports.Listen+"/demo/comets/x/kill", nil)
					if err != nil {
						t.Fatal(err)
					}
					req.Header.Set("Origin", origin)
					resp, err := newHTTPClient(t).Do(req)
					if err != nil {
						t.Fatal(err)
					}
					resp.Body.Close()
					if resp.StatusCode != want {
						t.Errorf("kill of nobody by %s: %d, want %d", origin, resp.StatusCode, want)
					}
				}
				resp, err := newHTTPClient(t).Get("http://" + ports.Listen + "/")
				if err != nil {
					t.Fatal(err)
				}
				resp.Body.Close()
				if cookie := resp.Header.Get("Set-Cookie"); !strings.HasPrefix(cookie, "HOME=") {
					t.Errorf("cookie %q", cookie)
				}
			})
		})
	}
}

// muteServer closes each connection without an answer.
func muteServer(t *testing.T) string {
	s := testenv.Serve(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	return s.URL
}

// fixedMembers is a cluster whose view never changes.
type fixedMembers struct{ view *cluster.View }

func (g fixedMembers) View() *cluster.View                        { return g.view }
func (g fixedMembers) Watch(context.Context) <-chan *cluster.View { return nil }
func (g fixedMembers) Synced() <-chan struct{} {
	known := make(chan struct{})
	close(known)
	return known
}

// newDemoFleet is what the page knows of comets that gossip, and of one that does not, at an address of its own.
func newDemoFleet(t *testing.T, listed string, nodes ...cluster.Node) *demoFleet {
	t.Helper()
	cfg := balancer.DefaultConfig()
	cfg.CheckInterval, cfg.RecheckInterval = 100*time.Millisecond, 100*time.Millisecond
	if listed != "" {
		cfg.Comets = []string{listed}
	}
	for i := range nodes {
		nodes[i].Role, nodes[i].State, nodes[i].Started = cluster.RoleComet, cluster.Up, time.Unix(int64(1+i), 0)
	}
	b, err := balancer.New(cfg, fixedMembers{&cluster.View{Nodes: nodes}})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(testenv.Context(t))
	ended := make(chan error, 1)
	go func() { ended <- b.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return &demoFleet{balancer: b, containers: &containerNames{}}
}

// awaitStates waits until all comets are in their states, in the order of their names and ages.
func (f *demoFleet) awaitStates(t *testing.T, want ...string) {
	t.Helper()
	await(t, strings.Join(want, ", "), func() bool {
		var states []string
		for _, s := range f.balancer.Comets() {
			states = append(states, s.State)
		}
		return slices.Equal(states, want)
	})
}

// refuses checks why something is not done.
func refuses(t *testing.T, what string, err, kind error, why string) {
	t.Helper()
	if !errors.Is(err, kind) || !strings.Contains(err.Error(), why) {
		t.Errorf("%s: %v, want %v with %q", what, err, kind, why)
	}
}

// Kill uses the comet's tag and returns once it is down. If the comet cannot be killed or survives, the error says why.
func TestKillFromThePage(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		willing, listed := fakeServer(t), fakeComet(t)
		c := newDemoFleet(t, listed, cluster.Node{Name: "firm", Tag: "firm0000", URL: fakeComet(t) + "/cometd"}, cluster.Node{Name: "willing", Tag: "willing0", URL: willing.URL + "/cometd"})
		c.awaitStates(t, "healthy", "healthy", "healthy")
		refuses(t, "without gossip", c.Kill("firm"), demopage.ErrNotNow, "only a comet that gossips")
		var asked []string
		broken := errors.New("the gossip is broken")
		c.kill = func(tag string) error {
			switch asked = append(asked, tag); {
			case len(asked) == 1:
				return broken
			case tag == "willing0":
				willing.Close()
				c.awaitStates(t, "healthy", "healthy", "down")
			}
			return nil
		}
		c.responds = func(string) bool { return true }
		refuses(t, "of nobody", c.Kill("none"), demopage.ErrNoComet, "")
		refuses(t, "of one that is listed", c.Kill(listed), demopage.ErrNotNow, "only a comet that gossips")
		refuses(t, "by a broken gossip", c.Kill("willing"), demopage.ErrNotNow, broken.Error())
		if err := c.Kill("willing"); err != nil {
			t.Error(err)
		}
		refuses(t, "of one that is down", c.Kill("willing"), demopage.ErrNotNow, "it is not running")
		refuses(t, "of one that goes on", c.Kill("firm"), demopage.ErrNotNow, "firm is still running, because it was not started with --demo-kill")
		c.responds = func(tag string) bool { return tag != "firm0000" }
		if err := c.Kill("firm"); err != nil {
			t.Errorf("of one whose death the balancer has not noticed yet: %v", err)
		}
		if want := []string{"willing0", "willing0", "firm0000", "firm0000"}; !slices.Equal(asked, want) {
			t.Errorf("asked %q, want %q", asked, want)
		}
	})
}

// The last comet is not drained, and what was killed is not started from the page.
func TestDrainFromThePage(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		c := newDemoFleet(t, "", cluster.Node{Name: "a", Tag: "a0000000", URL: fakeComet(t) + "/cometd"}, cluster.Node{Name: "b", Tag: "b0000000", URL: fakeComet(t) + "/cometd"})
		c.awaitStates(t, "healthy", "healthy")
		if err := c.Drain("a"); err != nil {
			t.Error(err)
		}
		if all := c.Comets(); !all[0].Drains || all[1].Drains {
			t.Errorf("%+v", all)
		}
		refuses(t, "drain of the last", c.Drain("b"), demopage.ErrNotNow, balancer.ErrLastComet.Error())
		refuses(t, "drain of nobody", c.Drain("none"), demopage.ErrNoComet, "")
		if err := c.Start("a"); err != nil || c.Comets()[0].Drains {
			t.Errorf("%v, %+v", err, c.Comets())
		}
		refuses(t, "start of one that runs", c.Start("a"), demopage.ErrNotNow, "the comet can only be started by whatever runs it")
		refuses(t, "start of nobody", c.Start("none"), demopage.ErrNoComet, "")
	})
}

// A restarted comet is briefly known twice; the page shows only the running one. Comets are sorted by number.
func TestCometsOfThePage(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		at := func() string { return fakeComet(t) + "/cometd" }
		c := newDemoFleet(t, "", cluster.Node{Name: "comet-10", Tag: "ten00000", URL: at(), Load: 7}, cluster.Node{Name: "comet-8", Tag: "eight000", URL: at()}, cluster.Node{Name: "comet-8", Tag: "eight111", URL: muteServer(t)},
			cluster.Node{Name: "comet-9", Tag: "nine0000", URL: at()}, cluster.Node{Name: "comet-9", Tag: "nine1111", URL: at()}, cluster.Node{Name: "cafe", Tag: "cafe0000", URL: at()})
		c.awaitStates(t, "healthy", "healthy", "draining", "down", "draining", "healthy")
		var got []string
		for _, comet := range c.Comets() {
			got = append(got, fmt.Sprint(comet.Label, " ", comet.Tag, " ", comet.Sessions))
		}
		if want := []string{"cafe cafe0000 0", "comet-8 eight000 0", "comet-9 nine1111 0", "comet-10 ten00000 7"}; !slices.Equal(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	})
}

// The page's own clients send no PROXY header, so they cannot work where one is required.
func TestDemoPageBehindAProxy(t *testing.T) {
	c := start(t, nil, "--demo-page", "--comets", "http://127.0.0.1:1", "--proxy-protocol", "required", "--trusted-proxies", "127.0.0.0/8")
	if c.wait(t) != 2 || !strings.Contains(c.stderr.String(), "demo-page: does not work with --proxy-protocol required") {
		t.Error(c.stderr.String())
	}
	set := settings.Declare(&cli.Settings{})
	set.Balancer.ProxyProtocol = settings.ProxyProtocolRequired
	if err := set.Check(); err != nil && strings.Contains(err.Error(), "demo-page") { // which nobody has asked for
		t.Error(err)
	}
}

// A comet that is down has no clients on the page: they are without a comet, though the balancer still holds their polls.
func TestDownCometShowsNoClients(t *testing.T) {
	s := balancer.CometStatus{Name: "a", Tag: "aaaa", State: balancer.Healthy.String(), Load: 7}
	if c := appComet(&s, "comet a"); c.Tag != "aaaa" || !c.Running || c.Sessions != 7 || c.Label != "comet a" {
		t.Errorf("healthy: %+v", c)
	}
	s.State = balancer.Down.String()
	if c := appComet(&s, "comet a"); c.Tag != "" || c.Running || c.Sessions != 0 {
		t.Errorf("down: %+v", c)
	}
}

// Only a comet in a container that has just gone down is expected to return by itself.
func TestWhatDockerStartsAgain(t *testing.T) {
	for _, c := range []struct {
		name  string
		state balancer.State
		since time.Duration
		want  bool
	}{
		{"0123456789ab", balancer.Down, time.Second, true},
		{"0123456789ab", balancer.Down, time.Minute, false},
		{"0123456789ab", balancer.Healthy, time.Second, false},
		{"comet-1", balancer.Down, time.Second, false},
	} {
		s := balancer.CometStatus{Name: c.name, State: c.state.String(), Since: time.Now().Add(-c.since)}
		if got := appComet(&s, "").Returns; got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

const readyLine = "The cluster is ready. Open http://127.0.0.1:9000 in your browser.\n"

func TestDemoPageIsAnnouncedOnceTheCometsAreThere(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		up := balancer.CometStatus{LetsUsersIn: true, Store: "up"}
		steps := []struct {
			comets []balancer.CometStatus
			lasts  time.Duration
			want   string
		}{
			{nil, time.Minute, ""},
			{[]balancer.CometStatus{{Store: "up"}, {LetsUsersIn: true, Store: "down"}}, time.Minute, ""},
			{[]balancer.CometStatus{up}, 4500 * time.Millisecond, ""},
			{[]balancer.CometStatus{up, up}, 4500 * time.Millisecond, ""},
			{[]balancer.CometStatus{up, up, {}}, time.Second, readyLine},
			{[]balancer.CometStatus{up}, time.Minute, readyLine},
		}
		var mu sync.Mutex
		var comets []balancer.CometStatus
		var out safeBuffer
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go announceDemoPage(ctx, &out, "http://127.0.0.1:9000", func() []balancer.CometStatus {
			mu.Lock()
			defer mu.Unlock()
			return comets
		})
		for i, step := range steps {
			mu.Lock()
			comets = step.comets
			mu.Unlock()
			time.Sleep(step.lasts)
			if got := out.String(); got != step.want {
				t.Errorf("after step %d, got %q, want %q", i, got, step.want)
			}
		}
	})
}

func TestDemoURLNeedsTheDemoPage(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		args := []string{"--listen", "127.0.0.1:0", "--comets", fakeComet(t)}
		const url, page = "--demo-url=http://127.0.0.1:9000", "--demo-page"
		for flags, want := range map[string]bool{url + " " + page: true, url: false, page: false} {
			c := start(t, nil, append(strings.Fields(flags), args...)...)
			time.Sleep(time.Minute)
			if status := c.end(t); status != 0 || strings.Contains(c.stderr.String(), "The cluster is ready") != want {
				t.Errorf("%s: got status %d and\n%s\nwant status 0, and the line: %t", flags, status, &c.stderr, want)
			}
		}
	})
}

func TestDemoURLMustBeAWebAddress(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"127.0.0.1:8080", "not a URL", "http://a\nb"} {
		if status, _, said := runProgram(t, nil, "--comets", "http://127.0.0.1:1", "--demo-url", text); status != 2 || !strings.Contains(said, "--demo-url") {
			t.Errorf("%q: got status %d and %q, want status 2 and the setting's name", text, status, said)
		}
	}
}
