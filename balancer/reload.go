package balancer

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/headers"
	"github.com/halleycomet/halley/balancer/internal/rendezvous"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/files/tlsfiles"
	"github.com/halleycomet/halley/internal/net/discovery"
	"github.com/halleycomet/halley/internal/web/clientip"
	"github.com/halleycomet/halley/internal/web/origins"
	"go.uber.org/zap"
)

// live holds the current configuration, which all parts of a balancer share and Reload replaces as a
// whole. To read several settings consistently, take one snapshot; each request does so once
// (request.conf).
type live struct {
	// Safe for any goroutine.
	now atomic.Pointer[inForce]

	// Fixed after construction.
	connector *upstream.Connector

	mu sync.Mutex // held during a reload: one at a time
}

// inForce is an immutable configuration together with the values derived from it.
type inForce struct {
	Config
	origins  origins.Policy
	proxies  clientip.Proxies
	heads    headers.Rules // of requests to comets
	upstream upstream.Limits
	fleet    fleet.Settings

	serverCookie bayeux.Cookie
}

func newLive(cfg Config) (*live, error) {
	if cfg.Log == nil {
		cfg.Log = zap.NewNop()
	}
	cfg.Path = withoutWildcard(cfg.Path)
	first, err := newInForce(cfg)
	if err != nil {
		return nil, err
	}
	dialer, err := tlsfiles.LoadDialer(cfg.CometTLS.files())
	if err != nil {
		return nil, err
	}
	l := &live{connector: &upstream.Connector{TLS: dialer, Proxy: cfg.CometProxyProtocol}}
	l.now.Store(first)
	return l, nil
}

// upstream creates the connection pool for a comet.
func (l *live) upstream(addr string) *upstream.Pool {
	return upstream.New(addr, l.connector, func() *upstream.Limits { return &l.now.Load().upstream })
}

// conf is the configuration as it is now.
func (l *live) conf() *Config { return &l.now.Load().Config }

func newInForce(cfg Config) (*inForce, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	// Copy the slices, in case the caller modifies them later.
	cfg.Comets = slices.Clone(cfg.Comets)
	cfg.TrustedProxies = slices.Clone(cfg.TrustedProxies)
	cfg.Origins = slices.Clone(cfg.Origins)
	cfg.CORSHeaders = slices.Clone(cfg.CORSHeaders)
	cfg.ForwardHeaders = slices.Clone(cfg.ForwardHeaders)
	in := &inForce{Config: cfg, upstream: upstream.Limits{
		MaxConns: cfg.Limits.Comet.MaxConns, MaxIdle: cfg.Limits.MaxIdle, MaxIdleTime: cfg.Limits.MaxIdleTime,
		AnswerTime: cfg.Limits.UpstreamTimeout, Silence: cfg.Limits.ConnectTimeout, BodyTime: cfg.Limits.ReadTimeout, StopTime: cfg.StopTime,
	}}
	var err error
	if in.origins, err = origins.Parse(cfg.Origins); err != nil {
		return nil, err
	}
	in.heads = headers.Rules{
		IDHeader: cfg.RequestIDHeader, Trace: cfg.Trace, Underscores: cfg.HeadersWithUnderscores, ClientCerts: cfg.TLS.ClientCAFile != "",
	}
	if in.heads.Forward, err = headers.ParseForward(cfg.ForwardHeaders); err != nil {
		return nil, err
	}
	if in.proxies, err = clientip.ParseProxies(cfg.TrustedProxies); err != nil {
		return nil, err
	}
	listed, err := discovery.Parse(cfg.Comets)
	if err != nil {
		return nil, err
	}
	in.serverCookie = serverCookieOf(cfg.Cookie)
	in.fleet = newFleetSettings(&cfg, listed)
	return in, nil
}

// newFleetSettings derives the fleet's settings from cfg and its parsed list of comets.
func newFleetSettings(cfg *Config, listed []discovery.Entry) fleet.Settings {
	return fleet.Settings{
		Listed: listed, DNSInterval: cfg.Discovery.DNSInterval, LeaveTime: cfg.DrainTime + drainGrace,
		Check: cfg.Check, CheckInterval: cfg.CheckInterval, RecheckInterval: cfg.RecheckInterval, Fall: cfg.Fall, Rise: cfg.Rise,
		PassiveFailures: cfg.Outliers.PassiveFailures, PassiveWindow: cfg.Outliers.PassiveWindow, MaxEjected: cfg.Outliers.MaxEjected,
		Place: cfg.Place, Keys: cfg.Keys, SlowStart: cfg.Routing.SlowStart, Learnt: cfg.Routing.LearnSessions > 0,
		Prefixes: rendezvous.Prefixes{V4: cfg.Routing.IPPrefix4, V6: cfg.Routing.IPPrefix6}, SharedSessions: cfg.Routing.SharedSessions,
	}
}

// errNobody: there would be no comets.
var errNobody = errors.New("comets: none are listed, and there is no gossip to find them")

// conf is the configuration as it is now; see live.
func (b *Balancer) conf() *Config { return b.live.conf() }

// inForce returns the current configuration with its derived values.
func (b *Balancer) inForce() *inForce { return b.live.now.Load() }

// Reload applies another configuration while the balancer runs. It closes no connection, and requests in progress keep
// their settings. It returns two lists of changed settings: those that it applied, and those that need a restart and
// keep their old value. If the configuration has an error, nothing changes. Comets that are no longer listed are
// drained. Reload ignores everything in cfg that is not a setting, such as the log.
func (b *Balancer) Reload(cfg Config) (applied, needRestart []string, err error) {
	l := b.live
	l.mu.Lock()
	defer l.mu.Unlock()
	old := l.now.Load()
	cfg.Path = withoutWildcard(cfg.Path)
	keepHanded(&cfg, &old.Config)
	if _, err := newInForce(cfg); err != nil {
		return nil, nil, fmt.Errorf("balancer: reload: %w", err)
	}
	for _, s := range changes(&old.Config, &cfg) {
		if s.restart {
			needRestart = append(needRestart, s.name)
			s.copy(&cfg, &old.Config)
		} else {
			applied = append(applied, s.name)
		}
	}
	if len(applied) == 0 {
		return nil, needRestart, nil
	}
	// Validate again: the settings that were kept must be compatible with the new ones.
	next, err := newInForce(cfg)
	if err == nil && b.members == nil && !cfg.lists() {
		err = errNobody
	}
	if err != nil {
		return nil, nil, fmt.Errorf("balancer: reload: %w", err)
	}
	l.now.Store(next)
	b.fleet.Reloaded()
	return applied, needRestart, nil
}
