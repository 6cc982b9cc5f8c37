// Package admin is the HTTP server for operators and monitoring, used by both programs: health,
// readiness, metrics, profiles, the log level, and whatever else a program adds.
//
// Its only goroutines are those of the HTTP server that [Admin.Serve] runs. It has no locks.
package admin

import (
	"cmp"
	"context"
	"crypto/subtle"
	"errors"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.uber.org/zap"

	"github.com/halleycomet/halley/internal/loglimit"
	"github.com/halleycomet/halley/internal/net/accept"
	"github.com/halleycomet/halley/internal/net/perimeter"
)

// Config says what to serve.
type Config struct {
	// Token is the required bearer token. If it is empty, none is required, and the server must be
	// on loopback. It then answers only requests for a loopback host, so that no web page can reach
	// it under a name of its own. Health checks may also omit the host, as some proxies do;
	// browsers never do.
	Token string

	// MetricsToken is a second bearer token, for /metrics and nothing else. Empty: there is none.
	MetricsToken string

	// Ready returns nil if the program is ready, or why it is not.
	Ready func() error

	// Alone reports whether the program should have found other nodes and knows none. /readyz then says so, but with
	// status 200, or no first node could ever start. It may be nil.
	Alone func() bool

	// Warning returns what is wrong although the program is ready, or nil. /readyz shows it to anybody, with status 200.
	// It may be nil.
	Warning func() error

	// Metrics are the metrics of the program.
	Metrics prometheus.Gatherer

	// JSON has additional paths. A GET returns the value as JSON.
	JSON map[string]func() any

	// Queries are the same for paths that take URL parameters. Errors are returned with status 400.
	Queries map[string]func(url.Values) (any, error)

	// Actions handle POST requests. Their keys are patterns of [http.ServeMux]. Requests from web
	// pages of other origins are refused.
	Actions map[string]Action

	// Page has files for browsers: index.html for "/", the others under their names. They need no
	// token, since they contain no data and request it with the token themselves. Nil: there is no
	// page.
	Page fs.FS

	// LogLevel is the level of the program's log. If it is nil, it can be neither read nor changed.
	LogLevel *zap.AtomicLevel

	// Log is the program's log. It may be nil.
	Log *zap.Logger
}

// Admin serves
//
//	GET /healthz        200 while the process serves
//	GET /readyz         200, or 503 with the reason in a line
//	GET /metrics        in Prometheus' text format
//	GET /log-level      {"level":"info"}, with Config.LogLevel
//	PUT /log-level      the same as a body, or level=debug as a form, sets it
//	GET /debug/pprof/…  the profiles of net/http/pprof, at most 60 s long
//	OPTIONS /           the status of /readyz: how HAProxy checks without a configuration
//	GET /               the page of Config.Page
//	GET …               the paths of Config.JSON and Config.Queries
//	POST …              the paths of Config.Actions
//
// /healthz and /readyz also accept OPTIONS and then answer without a body. They and the page need
// no token, and neither do requests for unknown paths, which get 404.
type Admin struct {
	cfg     Config
	mux     *http.ServeMux              // all its handlers are routes
	origins *http.CrossOriginProtection // checks requests that change state
}

// route is a handler with the rules for reaching it.
type route struct {
	http.HandlerFunc
	methods []string
	public  bool // it needs no token
}

var (
	readMethods   = []string{http.MethodGet, http.MethodHead}
	publicMethods = []string{http.MethodGet, http.MethodHead, http.MethodOptions}
)

// New returns an admin listener. It starts nothing.
func New(cfg Config) *Admin {
	a := &Admin{cfg: cfg, mux: http.NewServeMux(), origins: http.NewCrossOriginProtection()}
	a.addPublicRoute("/healthz", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "ok\n") })
	a.addPublicRoute("/readyz", a.serveReady)
	a.addPublicRoute("OPTIONS /{$}", a.serveReady)
	a.addReadRoute("/metrics", promhttp.HandlerFor(cfg.Metrics, promhttp.HandlerOpts{}).ServeHTTP)
	for path, value := range cfg.JSON {
		a.addReadRoute(path, func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, value()) })
	}
	for path, query := range cfg.Queries {
		a.addReadRoute(path, func(w http.ResponseWriter, r *http.Request) { serveQuery(w, r, query) })
	}
	for path, action := range cfg.Actions {
		a.mux.Handle(path, route{HandlerFunc: action.serve, methods: []string{http.MethodPost}})
	}
	a.addPage(cfg.Page)
	a.addProfiles()
	if cfg.LogLevel != nil {
		a.mux.Handle("/log-level", route{HandlerFunc: a.serveLogLevel, methods: []string{http.MethodGet, http.MethodHead, http.MethodPut}})
	}
	return a
}

// addPublicRoute adds a route that needs no token.
func (a *Admin) addPublicRoute(pattern string, h http.HandlerFunc) {
	a.mux.Handle(pattern, route{HandlerFunc: h, methods: publicMethods, public: true})
}

// addReadRoute adds a route that only reads, and needs the token.
func (a *Admin) addReadRoute(pattern string, h http.HandlerFunc) {
	a.mux.Handle(pattern, route{HandlerFunc: h, methods: readMethods})
}

const (
	// shutdownTimeout is how long shutdown waits for answers that are being written.
	shutdownTimeout = time.Second
	// writeTimeout is how long an answer may take, in addition to the duration of a profile.
	writeTimeout = 10 * time.Second
)

// Serve serves requests on ln until ctx ends.
func (a *Admin) Serve(ctx context.Context, ln net.Listener) error {
	srv := &http.Server{
		Handler:           a,
		ReadHeaderTimeout: 5 * time.Second,
		ReadTimeout:       5 * time.Second,
		// ServeHTTP sets the write deadline, since profiles need a longer one.
		IdleTimeout:    time.Minute,
		MaxHeaderBytes: 16 << 10,
	}
	ended := make(chan error, 1)
	log := cmp.Or(a.cfg.Log, zap.NewNop())
	var warnings loglimit.Limiter
	ln = accept.WithRetry(ln, func(err error) {
		warnings.Log(log, zap.WarnLevel, "no room for another admin connection", zap.Error(err))
	})
	go func() { ended <- srv.Serve(ln) }()
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
	}
	last, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	err := srv.Shutdown(last)
	if errors.Is(err, context.DeadlineExceeded) {
		err = srv.Close()
	}
	if served := <-ended; err == nil && !errors.Is(served, http.ErrServerClosed) {
		err = served
	}
	return err
}

// ServeHTTP handles a request.
func (a *Admin) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("X-Content-Type-Options", "nosniff")
	if r.ContentLength != 0 {
		// A proxy in front may disagree about where the body ends, for example if the request has both
		// Content-Length and chunked encoding. net/http does not expose that case.
		w.Header().Set("Connection", "close")
	}
	setWriteTimeout(w, writeTimeout)
	handler, _ := a.mux.Handler(r)
	to, known := handler.(route) // a path that the mux would redirect is unknown
	if !known {
		to.methods = readMethods
	}
	allowed := slices.Contains(to.methods, r.Method)
	switch {
	case a.cfg.Token == "" && !perimeter.IsLoopback(r.Host) && !(to.public && allowed && r.Host == ""):
		http.Error(w, "unknown host name; use a loopback address or set an admin token", http.StatusForbidden)
	case !allowed:
		methods := strings.Join(to.methods, ", ")
		w.Header().Set("Allow", methods)
		http.Error(w, "method not allowed; use "+methods, http.StatusMethodNotAllowed)
	case !known:
		http.NotFound(w, r)
	case r.Method == http.MethodOptions && to.public:
		to.ServeHTTP(bodiless{w}, r)
	case to.public:
		to.ServeHTTP(w, r)
	case !a.isAuthorized(r):
		w.Header()["WWW-Authenticate"] = []string{"Bearer"} // Set would write Www-Authenticate
		http.Error(w, "missing or wrong admin token; send it as Authorization: Bearer TOKEN", http.StatusUnauthorized)
	case a.origins.Check(r) != nil:
		http.Error(w, "cross-origin request rejected", http.StatusForbidden)
	default:
		a.mux.ServeHTTP(w, r) // which also sets the values of the path
	}
}

// bodiless discards the body of an answer.
type bodiless struct{ http.ResponseWriter }

func (bodiless) Write(p []byte) (int, error) { return len(p), nil }

func (a *Admin) serveReady(w http.ResponseWriter, _ *http.Request) {
	if err := a.cfg.Ready(); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	text := "ready"
	if a.cfg.Alone != nil && a.cfg.Alone() {
		text += ", but alone: no other node was found through join"
	}
	if a.cfg.Warning != nil {
		if err := a.cfg.Warning(); err != nil {
			text += "; warning: " + err.Error()
		}
	}
	io.WriteString(w, text+"\n")
}

// setWriteTimeout sets the deadline for writing an answer. Recorders in tests have none.
func setWriteTimeout(w http.ResponseWriter, d time.Duration) {
	http.NewResponseController(w).SetWriteDeadline(time.Now().Add(d))
}

func (a *Admin) serveLogLevel(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json") // zap does not set it
	a.cfg.LogLevel.ServeHTTP(w, r)
}

func (a *Admin) isAuthorized(r *http.Request) bool {
	isAuthorizedScrape := r.URL.Path == "/metrics" && hasBearerToken(r, a.cfg.MetricsToken)
	return a.cfg.Token == "" || hasBearerToken(r, a.cfg.Token) || isAuthorizedScrape
}

// hasBearerToken reports whether a request has this bearer token. None has an empty one.
func hasBearerToken(r *http.Request, token string) bool {
	// The scheme may be in any case, and several spaces may follow it (RFC 9110, 11.1 and 11.4).
	scheme, given, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	given, want := strings.TrimLeft(given, " "), strings.TrimLeft(token, " ")
	return strings.EqualFold(scheme, "Bearer") && given != "" && subtle.ConstantTimeCompare([]byte(given), []byte(want)) == 1
}
