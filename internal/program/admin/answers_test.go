package admin

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

// ask is one request on loopback, without a token unless bearer names one.
func ask(a *Admin, method, path, body, bearer string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, "http://127.0.0.1:9"+path, strings.NewReader(body))
	if strings.HasPrefix(body, "level=") {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	if bearer != "" {
		r.Header.Set("Authorization", "Bearer "+bearer)
	}
	w := httptest.NewRecorder()
	a.ServeHTTP(w, r)
	return w
}

func TestLogLevel(t *testing.T) {
	level := zap.NewAtomicLevelAt(zap.InfoLevel)
	core, said := observer.New(level)
	log := zap.New(core)
	a := New(Config{Metrics: prometheus.NewRegistry(), Ready: func() error { return nil }, LogLevel: &level})
	for _, c := range []struct {
		method, body string
		status       int
		level        string
	}{
		{http.MethodGet, "", 200, "info"},
		{http.MethodPut, `{"level":"debug"}`, 200, "debug"},
		{http.MethodPut, "level=error", 200, "error"},
		{http.MethodPut, `{"level":"loud"}`, 400, "error"},
		{http.MethodPost, `{"level":"debug"}`, 405, "error"},
	} {
		w := ask(a, c.method, "/log-level", c.body, "")
		if w.Code != c.status || level.String() != c.level {
			t.Errorf("%s %s: %d %s, the level is %s", c.method, c.body, w.Code, w.Body, level)
		}
		if kind := w.Header().Get("Content-Type"); (kind == "application/json") != (c.status != 405) {
			t.Errorf("%s %s: the answer is %q", c.method, c.body, kind)
		}
	}
	log.Warn("not to be heard")
	ask(a, http.MethodPut, "/log-level", `{"level":"debug"}`, "")
	log.Debug("to be heard")
	if said.Len() != 1 {
		t.Errorf("said %v", said.All())
	}
	if w := ask(New(Config{Metrics: prometheus.NewRegistry()}), http.MethodGet, "/log-level", "", ""); w.Code != 404 {
		t.Errorf("without a level: %d", w.Code)
	}
}

// A trace ends early if its client has gone.
func TestTrace(t *testing.T) {
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	w := httptest.NewRecorder()
	New(Config{}).ServeHTTP(w, httptest.NewRequestWithContext(gone, http.MethodGet, "http://localhost/debug/pprof/trace?seconds=60", nil))
	if w.Code != http.StatusOK || !strings.HasPrefix(w.Body.String(), "go 1.") {
		t.Errorf("got %d %.100q, want 200 and a trace", w.Code, w.Body)
	}
}

func TestProfilesAndQueries(t *testing.T) {
	level := zap.NewAtomicLevel()
	a := New(Config{Token: "t", Metrics: prometheus.NewRegistry(), Ready: func() error { return nil }, LogLevel: &level,
		Queries: map[string]func(url.Values) (any, error){"/things": func(v url.Values) (any, error) {
			if err := CheckParams(v, "limit"); err != nil {
				return nil, err
			}
			n, err := IntParam(v, "limit", 10)
			return []int{n}, err
		}},
	})
	for _, c := range []struct {
		path   string
		status int
		says   string
	}{
		{"/debug/pprof/", 200, "goroutine"},
		{"/debug/pprof/goroutine?debug=1", 200, "goroutine profile"},
		{"/debug/pprof/heap", 200, ""},
		{"/debug/pprof/cmdline", 200, ""},
		{"/debug/pprof/profile?seconds=3600", 400, "from 0 to 60"},
		{"/debug/pprof/nothing", 404, ""},
		{"/things?limit=7", 200, "[7]\n"},
		{"/things", 200, "[0]\n"},
		{"/things?limit=11", 400, "limit: "},
		{"/things?limit=x", 400, "limit: "},
		{"/things?limt=1", 400, `unknown parameter "limt"`},
	} {
		if w := ask(a, http.MethodGet, c.path, "", "t"); w.Code != c.status || !strings.Contains(w.Body.String(), c.says) {
			t.Errorf("%s: %d %.100s", c.path, w.Code, w.Body)
		}
	}
	// Everything but health and readiness wants the token, to be read and to be changed.
	for path, want := range map[string]int{
		"/healthz": 200, "/readyz": 200, "/metrics": 401, "/things": 401, "/log-level": 401, "/debug/pprof/": 401,
		"/debug/pprof/heap": 401, "/debug/pprof/profile": 401, "/debug/pprof/trace": 401, "/debug/pprof/cmdline": 401,
	} {
		for _, bearer := range []string{"", "wrong"} {
			if w := ask(a, http.MethodGet, path, "", bearer); w.Code != want {
				t.Errorf("%s with %q: %d, want %d", path, bearer, w.Code, want)
			}
		}
	}
	if w := ask(a, http.MethodPut, "/log-level", "level=debug", ""); w.Code != 401 || level.Level() != zap.InfoLevel {
		t.Errorf("changed without the token: %d, %s", w.Code, level)
	}
	// Without a token, only loopback host names are accepted.
	open := New(Config{Metrics: prometheus.NewRegistry(), Ready: func() error { return nil }, LogLevel: &level})
	for _, path := range []string{"/healthz", "/metrics", "/log-level", "/debug/pprof/", "/debug/pprof/heap", "/unknown"} {
		w := httptest.NewRecorder()
		open.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://evil.example"+path, nil))
		if w.Code != http.StatusForbidden {
			t.Errorf("%s under another name: %d", path, w.Code)
		}
	}
}

func TestActions(t *testing.T) {
	var done []string
	a := New(Config{
		Token: "t", Metrics: prometheus.NewRegistry(), Ready: func() error { return nil },
		JSON: map[string]func() any{"/things": func() any { return 1 }},
		Actions: map[string]Action{"/things/{name}/paint": func(r *http.Request) (any, error) {
			switch r.PathValue("name") {
			case "none":
				return nil, &Failure{Status: http.StatusNotFound, Err: errors.New("no such thing")}
			case "broken":
				return nil, errors.New("it broke")
			}
			done = append(done, r.PathValue("name")+" "+r.URL.Query().Get("colour"))
			return r.PathValue("name"), nil
		}},
	})
	for _, c := range []struct {
		name, method, path, bearer, origin string
		status                             int
		body, did                          string
	}{
		{"done", "POST", "/things/x/paint?colour=red", "t", "", 200, "\"x\"\n", "x red"},
		{"a name with slashes", "POST", "/things/http:%2F%2F10.0.0.1:80/paint", "t", "", 200, "\"http://10.0.0.1:80\"\n", "http://10.0.0.1:80 "},
		{"a known failure", "POST", "/things/none/paint", "t", "", 404, "no such thing\n", ""},
		{"another failure", "POST", "/things/broken/paint", "t", "", 500, "it broke\n", ""},
		{"without the token", "POST", "/things/x/paint", "", "", 401, "", ""},
		{"by GET", "GET", "/things/x/paint", "t", "", 405, "method not allowed; use POST\n", ""},
		{"from a page", "POST", "/things/x/paint", "t", "http://evil.example", 403, "", ""},
		{"no name", "POST", "/things//paint", "t", "", 405, "", ""},
		{"a path that is not clean", "POST", "/things/y/../x/paint", "t", "", 405, "", ""},
		{"no redirect to a folder", "GET", "/debug/pprof", "t", "", 404, "", ""},
		{"nothing below a folder", "GET", "/debug/pprof/x", "", "", 404, "", ""},
		{"too much", "POST", "/things/a/b/paint", "t", "", 405, "", ""},
		{"POST of what is there to be read", "POST", "/things", "t", "", 405, "", ""},
		{"reading goes on", "GET", "/things", "t", "", 200, "1\n", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			done = nil
			r := httptest.NewRequest(c.method, "http://127.0.0.1:9"+c.path, nil)
			if c.bearer != "" {
				r.Header.Set("Authorization", "Bearer "+c.bearer)
			}
			if c.origin != "" {
				r.Header.Set("Origin", c.origin)
				r.Header.Set("Sec-Fetch-Site", "cross-site")
			}
			w := httptest.NewRecorder()
			a.ServeHTTP(w, r)
			if w.Code != c.status || (c.body != "" && w.Body.String() != c.body) {
				t.Errorf("%d %s", w.Code, w.Body)
			}
			if (c.did != "" && (len(done) != 1 || done[0] != c.did)) || (c.did == "" && len(done) > 0) {
				t.Errorf("did %q", done)
			}
		})
	}
}
