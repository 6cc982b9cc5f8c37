package admin

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestAdmin(t *testing.T) {
	for _, c := range []struct {
		name, token, method, host, path, bearer string
		ready                                   error
		status                                  int
		body                                    string
	}{
		{name: "alive", path: "/healthz", ready: errors.New("not yet"), status: 200, body: "ok\n"},
		{name: "ready", path: "/readyz", status: 200, body: "ready\n"},
		{name: "not ready", path: "/readyz", ready: errors.New("not yet"), status: 503, body: "not yet\n"},
		{name: "metrics on loopback", path: "/metrics", status: 200},
		{name: "metrics without the token", token: "t", path: "/metrics", status: 401},
		{name: "metrics with a wrong token", token: "t", path: "/metrics", bearer: "T", status: 401},
		{name: "metrics with the token", token: "t", host: "comet.example", path: "/metrics", bearer: "t", status: 200},
		{name: "readiness wants no token", token: "t", host: "comet.example", path: "/readyz", status: 200, body: "ready\n"},
		{name: "a page that calls loopback by its own name", host: "evil.example", path: "/metrics", status: 403},
		{name: "loopback by name", host: "localhost:9", path: "/healthz", status: 200, body: "ok\n"},
		{name: "POST", method: "POST", path: "/healthz", status: 405},
		{name: "what the program adds", path: "/things", status: 200, body: "[1,2]\n"},
		{name: "what the program adds, without the token", token: "t", path: "/things", status: 401},
		{name: "anything else", path: "/x", status: 404},
	} {
		t.Run(c.name, func(t *testing.T) {
			a := New(Config{
				Token: c.token, Metrics: prometheus.NewRegistry(), Ready: func() error { return c.ready },
				JSON: map[string]func() any{"/things": func() any { return []int{1, 2} }},
			})
			method, host := c.method, c.host
			if method == "" {
				method = http.MethodGet
			}
			if host == "" {
				host = "127.0.0.1:9"
			}
			r := httptest.NewRequest(method, "http://"+host+c.path, nil)
			if c.bearer != "" {
				r.Header.Set("Authorization", "Bearer "+c.bearer)
			}
			w := httptest.NewRecorder()
			a.ServeHTTP(w, r)
			if w.Code != c.status || (c.body != "" && w.Body.String() != c.body) {
				t.Errorf("%d %s", w.Code, w.Body)
			}
		})
	}
}

// Health checks of proxies may use HTTP/1.0, omit the host, and expect no body.
func TestChecksOfProxies(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		unready := errors.New("not yet")
		for _, c := range []struct {
			request, token string
			ready          error
			want           string // how the answer begins, and ends
			body           string
		}{
			{request: "GET /readyz HTTP/1.0", want: "200", body: "ready\n"},
			{request: "GET /healthz HTTP/1.0", ready: unready, want: "200", body: "ok\n"},
			{request: "GET /readyz HTTP/1.0", ready: unready, want: "503", body: "not yet\n"},
			{request: "OPTIONS / HTTP/1.0", want: "200"},
			{request: "OPTIONS / HTTP/1.0", ready: unready, want: "503"},
			{request: "OPTIONS /readyz HTTP/1.0", ready: unready, want: "503"},
			{request: "OPTIONS /healthz HTTP/1.1\r\nHost: localhost", want: "200"},
			{request: "OPTIONS /readyz HTTP/1.1\r\nHost: balancer.example", token: "t", want: "200"},
			{request: "OPTIONS /readyz HTTP/1.1\r\nHost: evil.example", want: "403", body: "unknown host name; use a loopback address or set an admin token\n"},
			{request: "GET /metrics HTTP/1.0", want: "403", body: "unknown host name; use a loopback address or set an admin token\n"},
			{request: "GET /metrics HTTP/1.0", token: "t", want: "401", body: "missing or wrong admin token; send it as Authorization: Bearer TOKEN\n"},
			{request: "GET /log-level HTTP/1.0", want: "403", body: "unknown host name; use a loopback address or set an admin token\n"},
			{request: "GET / HTTP/1.1\r\nHost: localhost", want: "404", body: "404 page not found\n"},
			{request: "OPTIONS /metrics HTTP/1.1\r\nHost: localhost", want: "405", body: "method not allowed; use GET, HEAD\n"},
			{request: "POST /readyz HTTP/1.1\r\nHost: localhost", want: "405", body: "method not allowed; use GET, HEAD, OPTIONS\n"},
		} {
			level := zap.NewAtomicLevel()
			addr := serve(t, New(Config{Token: c.token, Metrics: prometheus.NewRegistry(), Ready: func() error { return c.ready }, LogLevel: &level}))
			conn := testenv.Dial(t, addr)
			conn.SetDeadline(time.Now().Add(10 * time.Second))
			io.WriteString(conn, c.request+"\r\nConnection: close\r\n\r\n")
			all, err := io.ReadAll(conn)
			head, body, _ := strings.Cut(string(all), "\r\n\r\n")
			if strings.Contains(strings.ToLower(head), "www-") && !strings.Contains(head, "\r\nWWW-Authenticate: Bearer\r\n") {
				t.Errorf("%q: %q", c.request, head)
			}
			if _, status, _ := strings.Cut(head, " "); !strings.HasPrefix(status, c.want+" ") || body != c.body {
				t.Errorf("%q: %q, %v", c.request, all, err)
			}
		}
	})
}

// serve has an admin served until the test ends.
func serve(t *testing.T, a *Admin) (addr string) {
	t.Helper()
	ln := testenv.Listen(t)
	ctx, cancel := context.WithCancel(context.Background())
	served := make(chan error, 1)
	go func() { served <- a.Serve(ctx, ln) }()
	t.Cleanup(func() {
		cancel()
		<-served
	})
	return ln.Addr().String()
}

// A request that follows a body of ambiguous length is not answered.
func TestOneRequestIsOne(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		level := zap.NewAtomicLevel()
		addr := serve(t, New(Config{Metrics: prometheus.NewRegistry(), Ready: func() error { return nil }, LogLevel: &level}))
		const inside = "GET /healthz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"
		for _, c := range []struct {
			name, sent string
			answers    int
		}{
			{"no body", "GET /readyz HTTP/1.1\r\nHost: localhost\r\n\r\n", 2},
			{"a length and chunks", "PUT /log-level HTTP/1.1\r\nHost: localhost\r\nContent-Length: 99\r\nTransfer-Encoding: chunked\r\n\r\n10\r\n{\"level\":\"info\"}\r\n0\r\n\r\n", 1},
			{"a length behind a bare LF", "GET /readyz HTTP/1.1\r\nHost: localhost\r\nX: 1\nContent-Length: 2\r\n\r\n[]", 1},
		} {
			conn := testenv.Dial(t, addr)
			conn.SetDeadline(time.Now().Add(10 * time.Second))
			io.WriteString(conn, c.sent+inside)
			all, _ := io.ReadAll(conn) // what was left unread may turn its end into a reset
			if got := string(all); !strings.HasPrefix(got, "HTTP/1.1 200 ") || strings.Count(got, "HTTP/1.1 ") != c.answers {
				t.Errorf("%s: answered %q", c.name, got)
			}
		}
	})
}

func TestSpellingsOfBearer(t *testing.T) {
	t.Parallel()
	a := New(Config{Token: "Sesame"})
	for value, want := range map[string]bool{
		"Bearer Sesame": true, "bearer Sesame": true, "BEARER  Sesame": true,
		"bearer sesame": false, "Basic Sesame": false, "BearerSesame": false, "Sesame": false, "Bearer": false, "": false,
	} {
		r := httptest.NewRequest(http.MethodGet, "/metrics", nil)
		r.Header.Set("Authorization", value)
		if got := a.isAuthorized(r); got != want {
			t.Errorf("%q: authorized is %v", value, got)
		}
	}
}

func TestMetricsTokenOpensOnlyMetrics(t *testing.T) {
	t.Parallel()
	a := New(Config{
		Token: "admin", MetricsToken: "scraper", Metrics: prometheus.NewRegistry(), LogLevel: new(zap.NewAtomicLevel()),
		JSON:    map[string]func() any{"/comets": func() any { return nil }},
		Actions: map[string]Action{"/drain": func(*http.Request) (any, error) { return "drained", nil }},
	})
	for _, c := range []struct {
		token, method, path string
		want                int
	}{
		{"scraper", "GET", "/metrics", 200}, {"admin", "GET", "/metrics", 200}, {"", "GET", "/metrics", 401}, {"other", "GET", "/metrics", 401},
		{"admin", "POST", "/drain", 200}, {"scraper", "POST", "/drain", 401}, {"scraper", "GET", "/comets", 401},
		{"scraper", "PUT", "/log-level", 401}, {"scraper", "GET", "/debug/pprof/heap", 401},
	} {
		w, r := httptest.NewRecorder(), httptest.NewRequest(c.method, c.path, nil)
		r.Header.Set("Authorization", "Bearer "+c.token)
		a.ServeHTTP(w, r)
		if w.Code != c.want {
			t.Errorf("%+v: status %d", c, w.Code)
		}
	}
}
