package comet

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/valyala/fasthttp"
	"go.uber.org/zap"

	"github.com/halleycomet/halley/comet/internal/journal"
	"github.com/halleycomet/halley/comet/internal/park"
	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/loglimit"
	"github.com/halleycomet/halley/internal/net/netpoll"
	"github.com/halleycomet/halley/internal/web/clientip"
	"github.com/halleycomet/halley/internal/web/origins"
	"github.com/halleycomet/halley/internal/web/sticky"
	"github.com/halleycomet/halley/internal/web/tarpit"
)

// Server is a comet. Its methods may be called from any goroutine.
type Server struct {
	// fixed after construction
	cfg      Config
	log      *zap.Logger
	origins  origins.Policy
	proxies  clientip.Proxies
	nameTag  sticky.Tag
	cloud    Cloud             // by SetCloud
	coverage *journal.Coverage // nil without a store
	durable  *durable          // nil without durable channels
	stats    *stats
	sessions *registry
	poller   *netpoll.Poller
	conns    *park.Pool      // over HTTP
	life     context.Context // ends when the comet leaves
	endLife  context.CancelFunc

	// what the program has registered
	policy                SecurityPolicy // by SetPolicy
	extensions            callbackList[Extension]
	sessionListeners      callbackList[SessionListener]
	subscriptionListeners callbackList[SubscriptionListener]
	registered            registrations                   // for channels
	intercept             func(*fasthttp.RequestCtx) bool // by Intercept

	// each with a lock of its own
	channels  channels
	backlog   backlog  // what waits in all sessions
	browsers  browsers // held connects per browser
	flusher   flusher
	tarpit    tarpit.Table
	calls     *workerLimit // remote calls
	callbacks *workerLimit // local session callbacks, and Reply extensions for held connects
	handlers  *workerLimit // calls of ServeHTTP

	// warnings that clients cause
	queueWarnings  loglimit.Limiter // about full queues
	classWarnings  loglimit.Limiter // about messages that CometD's servers cannot read
	sizeWarnings   loglimit.Limiter // about messages that are too large for their receivers
	originWarnings loglimit.Limiter // about refused origins
	acceptWarnings loglimit.Limiter // that there is no room for connections
	panicWarnings  loglimit.Limiter // about panics of parsers

	absence atomic.Pointer[absence] // set during StepBack: no new clients

	ran      atomic.Bool // Run was called
	draining atomic.Bool // set once, by Drain: no new clients
	leaving  atomic.Bool // set once, by Leave or when Run's context ends: no more clients
	stopped  atomic.Bool // set once, when Run's context ends: no more comets either
}

// New creates a comet. It starts nothing; see [Server.Run].
func New(cfg Config) (*Server, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("comet: %w", err)
	}
	allowed, err := origins.Parse(cfg.Origins)
	if err != nil {
		return nil, fmt.Errorf("comet: origins: %w", err)
	}
	proxies, err := clientip.ParseProxies(cfg.TrustedProxies)
	if err != nil {
		return nil, fmt.Errorf("comet: trusted-proxies: %w", err)
	}
	if cfg.Tag == "" {
		cfg.Tag = sticky.NewTag()
	}
	if cfg.Log == nil {
		cfg.Log = zap.NewNop()
	}
	sessions := newRegistry()
	s := &Server{
		cfg:       cfg,
		log:       cfg.Log.Named("comet"),
		origins:   allowed,
		proxies:   proxies,
		nameTag:   sticky.NameTag(cfg.Name),
		stats:     newStats(sessions),
		sessions:  sessions,
		calls:     newWorkerLimit(cfg.MaxCalls),
		callbacks: newWorkerLimit(0),
		handlers:  newWorkerLimit(0),
		poller:    netpoll.New(),
	}
	s.conns = park.New(s.poller)
	s.browsers.max = cfg.MaxSessionsPerBrowser
	s.backlog.max = int64(cfg.MaxTotalQueueBytes)
	for _, text := range cfg.LazyChannels {
		name, timeout, err := parseLazy(text)
		if err != nil {
			return nil, fmt.Errorf("comet: lazy-channels: %w", err)
		}
		s.registered.change(name, func(r *registration) { r.flags.lazy, r.flags.lazyTimeout = true, timeout })
	}
	if len(cfg.DurableChannels) > 0 {
		if cfg.Store == nil {
			return nil, errors.New("comet: durable-channels: there is no store to keep them")
		}
		s.durable = s.newDurable()
		s.coverage, s.channels.interest.always = s.durable.journal.Coverage(), s.durable.channels
	} else if _, ok := cfg.Store.(store.Shared); ok {
		s.coverage = journal.NewCoverage(cfg.Store, nil)
	}
	s.channels.limits = channelLimits{perSession: cfg.MaxSubscriptions, channels: cfg.MaxChannels}
	s.life, s.endLife = context.WithCancel(context.Background())
	return s, nil
}

// Tag returns the tag of this incarnation, with which its clientIds begin.
func (s *Server) Tag() Tag { return s.cfg.Tag }

// Interests returns the sorted channels and patterns that have local subscribers, not counting
// other comets.
func (s *Server) Interests() []string { return s.channels.wanted() }
