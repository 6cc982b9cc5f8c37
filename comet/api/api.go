// Package api is the HTTP API with which a backend in any language publishes, reads the history of durable channels, asks
// who is present, and looks users up. The file openapi.yaml describes its requests and answers.
//
// [API.Install] serves it on a comet's own port, where balancers find it; package node does that when it has a token. An
// [API] is also an [http.Handler], for a port of your own.
//
// # Guarantees
//
// A request is checked as a whole before any of it is published. Its messages are published in their order, up to the
// first that fails. A comet that is leaving or cut off refuses a request untouched, and the balancer takes it elsewhere.
//
// # Goroutines and locks
//
// A request is served in its own goroutine. The one lock is a leaf.
package api

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/halleycomet/halley/cluster/oort/seti"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/presence"
	"github.com/halleycomet/halley/internal/invalid"
	"github.com/halleycomet/halley/internal/loglimit"
	"github.com/halleycomet/halley/internal/sleep"
	"github.com/halleycomet/halley/internal/web/endpoint"
)

// Prefix is where the API is mounted.
const Prefix = endpoint.APIPath + "/"

const (
	minToken = 32
	// requestTimeout is how long a request may wait for the store, in all.
	requestTimeout = 8 * time.Second
	// lingerTime outlasts the pause between a balancer's checks, and recentUse says for which callers that is worth it.
	lingerTime = 1500 * time.Millisecond
	recentUse  = time.Minute
)

// Config is the configuration of an [API].
type Config struct {
	// Token is what callers send as "Authorization: Bearer": at least 32 characters. To change it without a gap, give
	// several with commas between them. Each is accepted.
	Token string
	// Users reaches the users of the cloud. Nil: requests that name a user get the status 501.
	Users *seti.Seti
	// Presence knows who is subscribed. Nil: no channel has presence.
	Presence *presence.Presence
	// Log receives warnings about wrong tokens. Default: nothing is logged.
	Log *zap.Logger
}

// Validate reports all bad tokens, without showing them.
func (c *Config) Validate() error {
	var errs invalid.Errors
	errs.Each("api-token", c.tokens(), func(token string) error {
		if strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
			return errors.New("has a space, or a character that is not printable ASCII")
		}
		if len(token) < minToken {
			return fmt.Errorf("is shorter than %d characters; make one with: openssl rand -hex 32", minToken)
		}
		return nil
	})
	return errs.Err()
}

func (c *Config) tokens() []string {
	tokens := strings.Split(c.Token, ",")
	for i := range tokens {
		tokens[i] = strings.TrimSpace(tokens[i])
	}
	return tokens
}

// API serves the HTTP API of one comet. Its methods may be called from any goroutine.
type API struct {
	// fixed after construction
	server        *comet.Server
	users         *seti.Seti
	presence      *presence.Presence
	log           *zap.Logger
	tokens        [][sha256.Size]byte // hashed, so that a comparison does not reveal their length
	requests      *prometheus.CounterVec
	succeeded     prometheus.Counter
	tokenWarnings loglimit.Limiter
	serving       sync.WaitGroup

	mu sync.Mutex
	// guarded by mu
	closed   bool
	lastUsed time.Time
}

// New creates the API of a server. It starts nothing, and needs no Run.
func New(cfg Config, server *comet.Server) (*API, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("api: %w", err)
	}
	a := &API{server: server, users: cfg.Users, presence: cfg.Presence, log: cmp.Or(cfg.Log, zap.NewNop()).Named("api")}
	for _, token := range cfg.tokens() {
		a.tokens = append(a.tokens, sha256.Sum256([]byte(token)))
	}
	a.requests = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "halley_comet_api_requests_total", Help: "Requests to the HTTP API, by result: ok, or the error in the response.",
	}, []string{"result"})
	a.succeeded = a.requests.WithLabelValues("ok")
	return a, nil
}

// Collector returns the metrics, to be registered with Prometheus.
func (a *API) Collector() prometheus.Collector { return a.requests }

// hasValidToken reports whether the value of an Authorization header has one of the tokens.
func (a *API) hasValidToken(header string) bool {
	scheme, token, _ := strings.Cut(header, " ")
	sum, found := sha256.Sum256([]byte(strings.TrimSpace(token))), 0
	for i := range a.tokens {
		found |= subtle.ConstantTimeCompare(sum[:], a.tokens[i][:])
	}
	return found == 1 && strings.EqualFold(scheme, "Bearer")
}

// isAccepting reports whether requests are taken.
func (a *API) isAccepting() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return !a.closed && a.server.InService()
}

// admitRequest admits a request, which must then call serving.Done.
func (a *API) admitRequest() bool {
	if a.server.Starting() != nil {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed || !a.server.InService() {
		return false
	}
	a.lastUsed = time.Now()
	a.serving.Add(1)
	return true
}

// Drain refuses all further requests, and returns when those under way have ended, or ctx has. Call it before
// [comet.Server.Leave], so that all that was accepted reaches the other comets.
//
// If the API was used in the last minute, Drain takes at least 1.5 s. By then balancers have seen that they must send
// no more, and no request meets a connection that is just closing.
func (a *API) Drain(ctx context.Context) {
	a.mu.Lock()
	a.closed = true
	used := time.Since(a.lastUsed) < recentUse
	a.mu.Unlock()
	if used {
		sleep.For(ctx, lingerTime)
	}
	ended := make(chan struct{})
	go func() {
		a.serving.Wait()
		close(ended)
	}()
	select {
	case <-ended:
	case <-ctx.Done():
	}
}
