package main

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
)

// filtered returns the Bayeux URL of a proxy that passes to a comet what the filter lets through.
func filtered(t *testing.T, server *served, filter func(http.ResponseWriter, *http.Request) bool) string {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: server.Listen})
	proxy.Transport = admins.Transport
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if filter(w, r) {
			proxy.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(front.Close)
	return front.URL + "/cometd"
}

func TestToolsSendHeaders(t *testing.T) {
	t.Parallel()
	headers := []string{"--header", "x-key: hush, hush", "--header", "Cookie: a=hush", "--header", "Cookie: pin=given", "--header", "Host: app.example"}
	const load = "load URL --clients 2 --duration 0 --settle 0 --waves 1"
	server := lone(t)
	for _, c := range []struct {
		line   string
		polls  bool // so the server's cookie comes back
		status int
	}{
		{line: "health URL"},
		{line: "pub URL /a 1 --transport websocket"},
		{line: "pub URL /a 1 --transport long-polling", polls: true},
		{line: "sub URL /meta/x", status: 1},
		{line: "user URL ann", status: 1}, // the comet has no API
		{line: "pub URL /a 1 --user ann", status: 1},
		{line: load},
		{line: load + " --json --transport long-polling", polls: true},
		{line: strings.Join(shortChaos, " ") + " --json URL", polls: true},
	} {
		var asked, pinned atomic.Bool
		address := filtered(t, server, func(w http.ResponseWriter, r *http.Request) bool {
			asked.Store(true)
			pins := r.CookiesNamed("pin")
			if r.Host != "app.example" || r.Header.Get("X-Key") != "hush, hush" || len(r.CookiesNamed("a")) != 1 || len(pins) != 1 {
				t.Errorf("%s: to %s with %v", c.line, r.Host, r.Header)
			} else if pins[0].Value == "set" {
				pinned.Store(true)
			}
			w.Header().Set("Set-Cookie", "pin=set; Domain=app.example")
			return true
		})
		args := slices.Concat(strings.Fields(strings.Replace(c.line, "URL", address, 1)), headers)
		got := start(t, []string{"HALLEY_API_TOKEN=token"}, nil, args...)
		got.wait()
		said := got.stdout.String() + got.stderr.String()
		if got.status != c.status || !asked.Load() || c.polls && !pinned.Load() || strings.Contains(said, "hush") {
			t.Errorf("%s: status %d, asked %v, pinned %v: %s", c.line, got.status, asked.Load(), pinned.Load(), said)
		}
	}
}

func TestBadHeaders(t *testing.T) {
	t.Parallel()
	server := lone(t)
	for line, want := range map[string]string{
		"hush":                    "--header number 2: write it as 'Name: value'",
		"Bearer hush: a":          "'Name: value'",
		"X-Key:":                  "with the quotes",
		"X-Key: hush\r\nX-B: 1":   "line break",
		"content-length: 1":       "Content-Length is up to the transport",
		"Sec-WebSocket-Key: hush": "up to the transport",
		"Host: http://hush/":      "like example.com",
		"Host: hush":              "only once",
		"Authorization: hush":     "only one of them",
	} {
		got := start(t, []string{"HALLEY_TOKEN=token"}, nil, "health", "--header", "Host: a", "--header", line, server.URL)
		got.wait()
		if said := got.stderr.String(); got.status != 2 || !strings.Contains(said, want) || strings.Contains(said, "hush") {
			t.Errorf("%q: status %d: %s", line, got.status, said)
		}
	}
}
