package admin

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/prometheus/client_golang/prometheus"
)

func TestPage(t *testing.T) {
	for name, c := range map[string]struct {
		token, method, url string
		status             int
		body               string
	}{
		"the page":                   {"", "GET", "http://127.0.0.1:9/", 200, "<p>hello"},
		"its script":                 {"", "GET", "http://127.0.0.1:9/page.js", 200, "alert()"},
		"without the token":          {"t", "GET", "http://10.0.0.1:9/", 200, "<p>hello"},
		"under a name of a web page": {"", "GET", "http://evil.example/", 403, "unknown host name; use a loopback address or set an admin token"},
		"no such file":               {"", "GET", "http://127.0.0.1:9/other.js", 404, "404 page not found"},
		"POST":                       {"", "POST", "http://127.0.0.1:9/", 405, "method not allowed; use GET, HEAD, OPTIONS"},
		// HAProxy's check asks for readiness there.
		"OPTIONS": {"", "OPTIONS", "http://127.0.0.1:9/", 503, ""},
	} {
		t.Run(name, func(t *testing.T) {
			a := New(Config{
				Token: c.token, Metrics: prometheus.NewRegistry(), Ready: func() error { return errors.New("not yet") },
				Page: fstest.MapFS{"index.html": {Data: []byte("<p>hello")}, "page.js": {Data: []byte("alert()")}},
			})
			w := httptest.NewRecorder()
			a.ServeHTTP(w, httptest.NewRequest(c.method, c.url, nil))
			if w.Code != c.status || strings.TrimSpace(w.Body.String()) != c.body {
				t.Errorf("%d %s", w.Code, w.Body)
			}
			if policy := w.Header().Get("Content-Security-Policy"); w.Code == http.StatusOK && !strings.Contains(policy, "frame-ancestors 'none'") {
				t.Errorf("policy %q", policy)
			}
		})
	}
}

// The page's headers forbid foreign resources, inline scripts and framing, and make browsers revalidate it.
func TestPageHeaders(t *testing.T) {
	a := New(Config{
		Metrics: prometheus.NewRegistry(), Ready: func() error { return nil },
		Page: fstest.MapFS{"index.html": {Data: []byte("<p>hello")}, "page.js": {Data: []byte("alert()")}, "page.css": {Data: []byte("p {}")}},
	})
	for path, kind := range map[string]string{"/": "text/html", "/page.js": "text/javascript", "/page.css": "text/css"} {
		w := httptest.NewRecorder()
		a.ServeHTTP(w, httptest.NewRequest("GET", "http://127.0.0.1:9"+path, nil))
		h := w.Header()
		if !strings.HasPrefix(h.Get("Content-Type"), kind) || h.Get("X-Content-Type-Options") != "nosniff" || h.Get("Cache-Control") != "no-cache" {
			t.Errorf("%s: %v", path, h)
		}
		policy := map[string]string{}
		for part := range strings.SplitSeq(h.Get("Content-Security-Policy"), ";") {
			name, from, _ := strings.Cut(strings.TrimSpace(part), " ")
			policy[name] = from
		}
		for name, from := range map[string]string{
			"default-src": "'none'", "script-src": "'self'", "style-src": "'self'", "connect-src": "'self'",
			"base-uri": "'none'", "form-action": "'none'", "frame-ancestors": "'none'",
		} {
			if policy[name] != from {
				t.Errorf("%s: %s is %q, want %q", path, name, policy[name], from)
			}
		}
	}
}

// Without a page there is none.
func TestNoPage(t *testing.T) {
	a := New(Config{Metrics: prometheus.NewRegistry(), Ready: func() error { return nil }})
	w := httptest.NewRecorder()
	a.ServeHTTP(w, httptest.NewRequest("GET", "http://127.0.0.1:9/", nil))
	if w.Code != http.StatusNotFound {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}
