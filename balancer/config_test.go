package balancer

import (
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/halleycomet/halley/balancer/internal/headers"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestReloadAppliesWhatItCan(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		a := newFakeComet(t, "a", answerOK)
		cfg := quickConfig()
		b := startWithComets(t, cfg, a)
		cfg.Comets = []string{"http://" + a.addr}

		cfg.Limits.MaxBody, cfg.Limits.ReadTimeout, cfg.Path = 50, 2*cfg.Limits.ReadTimeout, "/elsewhere"
		applied, restart, err := b.Reload(cfg)
		slices.Sort(restart)
		if err != nil || !slices.Equal(applied, []string{"max-body"}) || !slices.Equal(restart, []string{"path", "read-timeout"}) {
			t.Fatalf("%v, %v, %v", applied, restart, err)
		}
		if got := b.conf(); got.Path != "/cometd" || got.Limits.ReadTimeout != quickConfig().Limits.ReadTimeout {
			t.Errorf("what needs a restart has changed: %q, %v", got.Path, got.Limits.ReadTimeout)
		}
		r := b.post(`[{"id":"1","channel":"/meta/handshake","version":"1.0"},{}]` + strings.Repeat(" ", 50))
		if r.status != 413 {
			t.Errorf("status %d with max-body 50", r.status)
		}

		bad := cfg
		bad.Limits.MaxBody, bad.Fall, bad.TrustedProxies = 100, 0, []string{"nonsense"}
		if _, _, err := b.Reload(bad); err == nil || !strings.Contains(err.Error(), "fall") || !strings.Contains(err.Error(), "trusted-proxies") {
			t.Errorf("with mistakes: %v", err)
		}
		if got := b.conf().Limits.MaxBody; got != 50 {
			t.Errorf("max-body is %d after a reload that failed", got)
		}
		none := cfg
		none.Comets = nil
		if _, _, err := b.Reload(none); err == nil {
			t.Error("no comets: taken")
		}
		if applied, restart, err := b.Reload(cfg); err != nil || len(applied) != 0 || len(restart) != 2 {
			t.Errorf("the same again: %v, %v, %v", applied, restart, err)
		}
	})
}

// Requests go on while the configuration changes under them: none fails, and the
// race detector sees nothing.
func TestReloadUnderRequests(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a, c := newFakeComet(t, "a", answerOK), newFakeComet(t, "c", answerOK)
		cfg := quickConfig()
		b := startWithComets(t, cfg, a, c)
		both := []string{"http://" + a.addr, "http://" + c.addr}
		stop := make(chan struct{})
		var wg sync.WaitGroup
		for range 4 {
			wg.Go(func() {
				for {
					select {
					case <-stop:
						return
					default:
					}
					r, err := b.do("POST", "/cometd", `[{"id":"1","channel":"/meta/handshake","version":"1.0"}]`)
					if err != nil || r.status != 200 || strings.Contains(r.body, `"successful":false`) {
						t.Errorf("%v, %+v", err, r)
						return
					}
				}
			})
		}
		for i := range 100 {
			cfg.Comets = both[:1+i%2]
			cfg.Limits.MaxBody, cfg.Limits.Comet.MaxConns = 1000+i, i%2*1000
			cfg.HandshakeRate = 1000 + i // a low rate would refuse handshakes, and rightly so
			cfg.TrustedProxies, cfg.Origins = [][]string{nil, {"127.0.0.1"}}[i%2], [][]string{nil, {"*"}}[i%2]
			cfg.Cookie.Domain = []string{"", "a.example"}[i%2]
			if applied, restart, err := b.Reload(cfg); err != nil || len(applied) == 0 || len(restart) > 0 {
				t.Errorf("%v, %v, %v", applied, restart, err)
			}
		}
		close(stop)
		wg.Wait()
	})
}

// The balancer copies the configuration's slices, so the caller's later changes have no effect until the next reload.
func TestReloadKeepsItsOwnLists(t *testing.T) {
	cfg := quickConfig()
	cfg.Comets, cfg.Origins, cfg.TrustedProxies, cfg.ForwardHeaders = []string{"http://127.0.0.1:1"}, []string{"https://a"}, []string{"10.0.0.0/8"}, []string{headers.ForwardFor}
	b, err := New(cfg, nil)
	if err != nil {
		t.Fatal(err)
	}
	cfg.Comets[0], cfg.Origins[0], cfg.TrustedProxies[0], cfg.ForwardHeaders[0] = "http://127.0.0.1:2", "https://b", "11.0.0.0/8", headers.ForwardProto
	applied, _, err := b.Reload(cfg)
	if err != nil || len(applied) != 4 {
		t.Errorf("%v, %v", applied, err)
	}
}

// A reload is told to the fleet at once.
func TestReloadReachesTheFleet(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		a, other := newFakeComet(t, "a", answerOK), newFakeComet(t, "b", answerOK)
		cfg := quickConfig()
		r := startWithComets(t, cfg, a)
		cfg.Comets = []string{a.url(), other.url()}
		if _, _, err := r.Reload(cfg); err != nil {
			t.Fatal(err)
		}
		r.until("the comet that was added is there", func() bool { return r.has(other) && r.comet(other).Is(lifecycle.Healthy) })
	})
}
