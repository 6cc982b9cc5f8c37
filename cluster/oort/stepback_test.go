package oort_test

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.uber.org/zap"

	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/cluster/oort"
	"github.com/halleycomet/halley/internal/files/tlsfiles"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

// gossiping starts a comet that gossips. It returns its gossip address too.
func gossiping(t *testing.T, name string, p plan, join ...string) (*node, string) {
	t.Helper()
	p.addr = "localhost:" + testenv.Port(t)
	cfg := cluster.DefaultConfig()
	cfg.Name, cfg.Tag, cfg.Role, cfg.Bind, cfg.Join = name, "tag", cluster.RoleComet, "127.0.0.1:0", join
	cfg.URL = "http://" + p.addr + "/cometd"
	if p.tls != nil {
		cfg.URL = "https://" + p.addr + "/cometd"
	}
	cfg.URL = cmp.Or(p.url, cfg.URL)
	gossip, err := cluster.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(testenv.Context(t)))
	done := make(chan error, 1)
	go func() { done <- gossip.Run(ctx) }()
	t.Cleanup(func() { cancel(cluster.ErrVanish); <-done })
	select {
	case <-gossip.Started():
	case err := <-done:
		done <- err
		t.Fatal(err)
	}
	p.members = gossip
	return start(t, p), gossip.Addr()
}

// stands waits until CutOff says this.
func (n *node) stands(want string) {
	n.t.Helper()
	eventually(n.t, func() bool { return fmt.Sprint(n.cloud.CutOff()) == want },
		func() string { return fmt.Sprintf("CutOff is %v, want %s", n.cloud.CutOff(), want) })
}

// shows waits until the metrics have this line.
func (n *node) shows(line string) {
	n.t.Helper()
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(n.cloud.Collector())
	page := promhttp.HandlerFor(registry, promhttp.HandlerOpts{})
	var got *httptest.ResponseRecorder
	eventually(n.t, func() bool {
		got = httptest.NewRecorder()
		page.ServeHTTP(got, httptest.NewRequest(http.MethodGet, "/metrics", nil))
		return strings.Contains(got.Body.String(), "\n"+line+"\n")
	}, func() string { return fmt.Sprintf("no %s in\n%s", line, got.Body) })
}

func TestWrongSecretStepsBack(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		bad, seed := gossiping(t, "a", plan{change: func(c *oort.Config) { c.Secret = "wrong" }})
		b, _ := gossiping(t, "b", plan{}, seed)
		c, _ := gossiping(t, "c", plan{}, seed)
		const why = " (it refuses the handshake; is the Oort secret the same?)"
		bad.stands("cut off from the cluster: cannot reach b" + why + ", c" + why)
		bad.shows("halley_oort_cut_off 1")
		b.shows(`halley_oort_unreachable{comet="a",reason="refused"} 1`)
		b.stands("<nil>")
		c.stands("<nil>")
	})
}

func TestLaterCometWithTheSameURLStepsBack(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a, seed := gossiping(t, "a", plan{})
		b, _ := gossiping(t, "b", plan{url: a.url}, seed)
		b.stands("cut off from the cluster: cannot reach a (it has the same URL; give each comet a listen or url of its own that the others can reach)")
		a.shows(`halley_oort_unreachable{comet="b",reason="same_url"} 1`)
		a.stands("<nil>")
	})
}

// The older comet steps back, because balancers may not trust its certificate either.
func TestUntrustedCometStepsBackUntilItIsTrusted(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		old, renewed := tlstest.New(t), tlstest.New(t)
		trusting := func(a *tlstest.Authority) *tls.Config {
			cfg, err := tlsfiles.Client(a.File)
			if err != nil {
				t.Fatal(err)
			}
			return cfg
		}
		var trust atomic.Pointer[tls.Config]
		trust.Store(trusting(old))
		a, seed := gossiping(t, "a", secure(t, nil, renewed, renewed, zap.NewNop()))
		p := secure(t, nil, renewed, renewed, zap.NewNop())
		p.change = func(c *oort.Config) { c.GetTLS = trust.Load }
		b, _ := gossiping(t, "b", p, seed)
		a.stands("cut off from the cluster: cannot reach b (it does not link back; its log says why)")
		b.shows(`halley_oort_unreachable{comet="a",reason="certificate"} 1`)
		b.stands("<nil>")

		trust.Store(trusting(renewed))
		a.stands("<nil>")
		a.shows("halley_oort_cut_off 0")
		mesh(t, a, b)
		a.user(t) // its handshake is taken again
	})
}
