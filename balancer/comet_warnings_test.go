package balancer

import (
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/endpoint"
)

// inFrontOf runs a balancer with one listed server, whose handler also gets the checks.
func inFrontOf(t *testing.T, cfg Config, server http.HandlerFunc) (*testBalancer, *observer.ObservedLogs) {
	core, logs := observer.New(zap.WarnLevel)
	cfg.Log, cfg.Comets = zap.New(core), []string{testenv.Serve(t, server).URL}
	return runBalancer(t, cfg, nil), logs
}

// With keys: ip, new users still go to a server that fails them, so the status must not promise them another.
func TestStatusSaysOnlyWhatWasSeen(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		cfg := quickConfig()
		cfg.Keys = Keys{IP: true}
		sick, well := newFakeComet(t, "a", answerOK), newFakeComet(t, "b", answerOK)
		b := startWithComets(t, cfg, sick, well)
		b.avoid(sick, well)
		for n := range cfg.Outliers.PassiveFailures {
			b.fleet.ReportAppRequest(b.comet(sick), &fleet.RoutingKeys{IP: netip.AddrFrom4([4]byte{10, 0, 0, byte(n)})}, true)
		}
		status := b.CometsNamed(b.comet(sick).Name)[0]
		got := append(status.Warnings, status.Explanation)
		want := []string{
			"its latest visitors have all got server errors, although it passes its health checks",
			"It fails handshakes while other servers accept them.",
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestStatusAndLogNameAServerThatIsOutdone(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		core, logs := observer.New(zap.WarnLevel)
		s := newSite(t, []role{roleApplication, roleApplication, roleApplication}, func(cfg *Config) {
			cfg.Outliers.MaxEjected = 1
			cfg.Log = zap.New(core)
		})
		s.servers[0].begin(faultHealth)
		time.Sleep(10 * time.Second)
		s.servers[1].begin(faultHealth)
		time.Sleep(time.Minute)
		const warning = "it is outdone: its health checks have kept failing while those of another server went better, " +
			"so some of its users may now go to other servers and lose their logins"
		for i, want := range [][]string{nil, {warning}, nil} { // down, spared, healthy
			if got := s.servers[i].status().Warnings; !slices.Equal(got, want) {
				t.Errorf("server %d has the warnings %q, want %q", i, got, want)
			}
		}
		lines := logs.FilterMessage("comet outdone").All()
		if len(lines) != 1 {
			t.Fatalf("got the log lines %v, want one", lines)
		}
		if got := lines[0].ContextMap(); got["name"] != s.servers[1].name || got["reason"] != "checks_failed" {
			t.Errorf("got the fields %v, want the server that is not marked down, and the reason checks_failed", got)
		}
	})
}

func TestChecksBehindAFilter(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		for status, cures := range map[int][]string{
			401: nil, 403: nil,
			302: {`"/login"`, "--check http", "--path"},
			404: {"/cometd", "--path"},
			200: {"--check http", "--path"},
		} {
			for _, check := range []healthcheck.Kind{healthcheck.Connect, healthcheck.Bayeux} {
				cfg := quickConfig()
				cfg.Check = check
				b, _ := inFrontOf(t, cfg, func(w http.ResponseWriter, _ *http.Request) {
					w.Header().Set("Location", "/login;jsessionid=secret?next=x")
					w.WriteHeader(status)
					io.WriteString(w, "<html>")
				})
				c := b.Comets()[0]
				if (c.State == "healthy") != (cures == nil) {
					t.Errorf("%d to %s: %s", status, check, c.State)
				}
				for _, cure := range cures {
					if !strings.Contains(c.CheckError, cure) {
						t.Errorf("%d to %s: %q lacks %s", status, check, c.CheckError, cure)
					}
				}
				b.stop()
			}
		}
	})
}

// Behind a filter that redirects, the servers need a check for a page, which a comet beside them does not have.
func TestCheckForAPageAtACometWithoutPages(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		cfg := quickConfig()
		cfg.Check = healthcheck.HTTP
		b, _ := inFrontOf(t, cfg, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set(endpoint.PagesHeader, endpoint.NoPages)
			if r.Method == http.MethodGet {
				w.WriteHeader(http.StatusNotFound)
			}
			answerOK(w, r)
		})
		if c := b.Comets()[0]; c.State != "healthy" {
			t.Errorf("%+v", c)
		}
	})
}

func TestWarningOfAMissingEndpoint(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		var deployed atomic.Bool
		var asked atomic.Int64
		cfg := quickConfig()
		cfg.Check = healthcheck.HTTP
		b, logs := inFrontOf(t, cfg, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/cometd" && !deployed.Load() {
				asked.Add(1)
				w.WriteHeader(http.StatusNotFound)
			}
		})
		b.until("it was asked again", func() bool { return asked.Load() > 2 })
		if c := b.Comets()[0]; c.State != "healthy" || !strings.Contains(strings.Join(c.Warnings, ""), "--path") || logs.Len() != 1 {
			t.Errorf("%+v; logged %v", c, logs.All())
		}
		deployed.Store(true)
		b.until("the warning has ended", func() bool { return b.Comets()[0].Warnings == nil })
	})
}

func TestWarningOfHandshakesOutsideThePath(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		bayeux := newBayeuxServer(0)
		b, logs := inFrontOf(t, quickConfig(), func(w http.ResponseWriter, r *http.Request) {
			if !strings.HasPrefix(r.URL.Path, "/app/cometd") {
				w.WriteHeader(http.StatusUnauthorized)
				return
			}
			bayeux.ServeHTTP(w, r)
		})
		for _, path := range []string{"/made-up", "/app/cometd/handshake;jsessionid=secret", "/app/cometd/other"} {
			if _, err := b.do(http.MethodPost, path, handshakeBody); err != nil {
				t.Fatal(err)
			}
		}
		if c := b.Comets()[0]; c.State != "healthy" || !strings.Contains(strings.Join(c.Warnings, ""), `at "/app/cometd",`) || logs.Len() != 1 {
			t.Errorf("%+v; logged %v", c, logs.All())
		}
	})
}

func TestWarningOfACometWithAnotherPath(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		for path, warnings := range map[string]int{"/cometd": 0, "/": 0, "/cometd/a": 0, "/app/cometd": 1, "/cometd2": 1} {
			cfg := quickConfig()
			cfg.Path = path
			if c := runBalancer(t, cfg, gossipOf(newFakeComet(t, "a", answerOK))).Comets()[0]; len(c.Warnings) != warnings || c.State != "healthy" {
				t.Errorf("%s: %+v", path, c)
			}
		}
	})
}

func TestPathAsAServletMapping(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		cfg := quickConfig()
		cfg.Path, cfg.Comets = "/cometd/*", []string{newFakeComet(t, "a", answerOK).url()}
		b := runBalancer(t, cfg, nil)
		if cookieIn(b.post(handshakeBody).header, "BAYEUX_BROWSER") == "" {
			t.Error("the handshake passed as a page")
		}
		if _, restart, err := b.Reload(cfg); err != nil || restart != nil {
			t.Errorf("%v, %v", restart, err)
		}
	})
}

func TestStatusNamesAServerThatIsSpared(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		s := newSite(t, []role{roleApplication}, nil)
		s.servers[0].begin(faultHealth)
		time.Sleep(time.Minute)
		if got := s.servers[0].status().Warnings; len(got) != 1 || !strings.Contains(got[0], "not marked down") {
			t.Errorf("got the warnings %q, want one that it is not marked down", got)
		}
	})
}

func TestFindingAgreesWithTheWarningAboutRefusedChecks(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		b, _ := inFrontOf(t, DefaultConfig(), func(w http.ResponseWriter, r *http.Request) {
			if r.UserAgent() == endpoint.CheckAgent {
				w.WriteHeader(http.StatusBadRequest)
			}
			io.WriteString(w, "a page")
		})
		time.Sleep(3 * time.Second)
		b.get("/")
		time.Sleep(3 * time.Second)
		if got := fmt.Sprint(b.Comets()[0]); !strings.Contains(got, "has served users") || !strings.Contains(got, "It serves application requests") {
			t.Errorf("got %s, want a warning and a finding that both mention its users", got)
		}
	})
}
