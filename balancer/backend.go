package balancer

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/balancer/internal/ratelimit"
	"github.com/halleycomet/halley/balancer/internal/tunnel"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// backend is the balancer's state for one comet: connections, queue and counters. The fleet stores it
// with the comet but treats it as opaque.
type backend struct {
	up      *upstream.Pool
	tunnels *tunnel.Set         // the tunnels to it
	limits  *concurrencyLimiter // counts and limits the connections in use
	counts  *cometCounts        // the metrics under the comet's name

	drain atomic.Pointer[drain] // nil unless its clients are being moved

	warnings warnings // has a lock of its own

	moves ratelimit.Limiter // paces the WebSockets that move here; guarded by admission.mu

	mu sync.Mutex
	// Guarded by mu.
	dialled time.Time // when refuses last dialled
	refused bool
}

// refusedFor is how long the result of refuses is cached.
const refusedFor = 100 * time.Millisecond

// refuses reports whether the comet refuses connections. Concurrent callers share one dial.
func (to *backend) refuses() bool {
	to.mu.Lock()
	defer to.mu.Unlock()
	if time.Since(to.dialled) > refusedFor {
		o, err := to.up.Dial(upstream.Origin{}, time.Second)
		if err == nil {
			o.Conn.Close()
		}
		to.dialled, to.refused = time.Now(), errors.Is(err, syscall.ECONNREFUSED)
	}
	return to.refused
}

// backendOf returns the backend of a comet in the fleet.
func backendOf(c *fleet.Comet) *backend { return c.Backend.(*backend) }

// sharesSessions reports whether other servers can go on with the sessions of c. Halley's comets cannot.
func (b *Balancer) sharesSessions(c *fleet.Comet) bool {
	return b.conf().Routing.SharedSessions && !c.Gossips
}

// connect creates a comet's backend, without dialling. It inherits the connections of old, the
// predecessor at the same address, but closes the idle ones if only one of the two uses TLS or their
// certificate names differ.
func (b *Balancer) connect(c, old *fleet.Comet) fleet.Backend {
	to := &backend{counts: b.metrics.of(c.Name)}
	if old == nil {
		to.tunnels, to.limits = tunnel.NewSet(), newConcurrencyLimiter(func() *Limits { return &b.conf().Limits })
	} else {
		was := backendOf(old)
		to.up, to.tunnels, to.limits = was.up, was.tunnels, was.limits
		if old.CertName() == c.CertName() {
			return to
		}
		was.up.Close()
	}
	to.up = b.live.upstream(c.Addr)
	to.up.CertName = c.CertName()
	return to
}

// Reached records that the comet answered a health check that started at began.
func (to *backend) Reached(began time.Time) { to.up.Reach(began) }

// Roomy reports whether the comet is well below its limits.
func (to *backend) Roomy() bool { return to.limits.roomy() }

// AdmitWaiting admits as many queued requests as the current limits allow.
func (to *backend) AdmitWaiting() {
	if to.limits.waiters.Load() > 0 {
		to.limits.handOver()
	}
}

// check runs one health check, and tells the fleet whether the comet has pages and the API.
func (b *Balancer) check(ctx context.Context, c *fleet.Comet) (healthcheck.Result, sticky.Tag, error) {
	result, facts, err := b.live.check(ctx, c)
	if err == nil {
		b.warnOfFacts(c, facts)
		c.NotePages(!facts.NoPages)
		b.fleet.NoteAPI(c, facts.API)
	}
	return result, facts.Tag, err
}

// check runs one health check with the current configuration.
func (l *live) check(ctx context.Context, c *fleet.Comet) (healthcheck.Result, healthcheck.Facts, error) {
	dial := func(ctx context.Context, addr, certName string) (net.Conn, error) {
		o, err := l.connector.Open(ctx, addr, certName, upstream.Origin{})
		return o.Conn, err
	}
	cfg := l.conf()
	by := healthcheck.Settings{By: cfg.Check, Path: cfg.Path, Page: cfg.CheckPath, Timeout: cfg.CheckTimeout}
	by.FindEndpoint = c.Is(Unknown) || c.Is(Down) || backendOf(c).warnings.list() != nil
	// After a failure another process may answer, of which gossip knows nothing yet. The check for listed comets tells
	// its tag, so that sessions made through other balancers lead to it.
	known := c.Gossips && !c.Is(Down) && !c.Is(Suspect)
	return healthcheck.Ask(ctx, healthcheck.Target{Endpoint: c.Endpoint, Gossips: known}, by, dial)
}
