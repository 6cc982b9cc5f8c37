package main

import (
	"errors"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/internal/program/cli"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// filtered returns the Bayeux URL of a proxy that passes to a comet what the filter lets through.
func filtered(t *testing.T, server *served, filter func(http.ResponseWriter, *http.Request) bool) string {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: server.Listen})
	proxy.Transport = newHTTPClient(t).Transport
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	front := testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if filter(w, r) {
			proxy.ServeHTTP(w, r)
		}
	}))
	return front.URL + "/cometd"
}

func TestToolsSendHeaders(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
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
			if got.status != c.status || !asked.Load() || (c.polls && !pinned.Load()) || strings.Contains(said, "hush") {
				t.Errorf("%s: status %d, asked %v, pinned %v: %s", c.line, got.status, asked.Load(), pinned.Load(), said)
			}
		}
	})
}

func TestBadHeaders(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		server := lone(t)
		for line, want := range map[string]string{
			"hush":                    "--header number 2: write it as 'Name: value'",
			"Bearer hush: a":          "'Name: value'",
			"X-Key:":                  "with the quotes",
			"X-Key: hush\r\nX-B: 1":   "line break",
			"content-length: 1":       "Content-Length is set by the transport",
			"Sec-WebSocket-Key: hush": "set by the transport",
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
	})
}

func TestDenialsNameTheirCure(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		server := lone(t)
		for _, status := range []int{http.StatusFound, http.StatusUnauthorized} {
			address := behindLogin(t, server, status)
			for line, want := range map[string]string{
				"health":                                         "--header 'Cookie: NAME=VALUE' or --login\n",
				"chaos --clients 2":                              "--header 'Cookie: NAME=VALUE' or --login\n",
				"load --clients 2":                               "--header 'Cookie: NAME=VALUE'\n",
				"health --header Cookie:session=hush":            "another server's",
				"health --login /login?hush":                     "log in at /login: HTTP status 401; check the user and password",
				"chaos --clients 2 --login /login password=hush": "log in at /login: HTTP status 401; check the user and password",
				"chaos --login hush":                             "--login: must begin with a path",
				"chaos --login /login --cookies half":            "--cookies: with --login",
			} {
				got := finish(t, append(strings.Fields(line), address)...)
				said := got.stderr.String()
				if got.status == 0 || !strings.Contains(said, want) || strings.Contains(said, "use that URL") || strings.Contains(said, "hush") {
					t.Errorf("%s at %d: status %d: %s", line, status, got.status, said)
				}
			}
		}
	})
}

func TestRedirected(t *testing.T) {
	for _, c := range []struct {
		address string
		err     error
		want    string
	}{
		{"http://a.example/cometd", &client.StatusError{Status: 308, Location: "https://a.example/cometd"}, "http://a.example/cometd redirects to https://a.example/cometd; use that URL"},
		{"http://me:secret@a.example/", &client.StatusError{Status: 308, Location: "https://a.example/"}, "http://me:xxxxx@a.example/ redirects to https://a.example/; use that URL"},
		{"http://a.example/", &client.StatusError{Status: 307, Location: "http://a.example/"}, ""}, // which would not help
		{"http://a/cometd", &client.StatusError{Status: 302, Location: "http://a/new/cometd/"}, "http://a/cometd redirects to http://a/new/cometd/; use that URL"},
		{"http://a/cometd", &client.StatusError{Status: 302, Location: "http://a/in;jsessionid=1?to=/cometd"}, "http://a/cometd redirects to http://a/in, which looks like a login page"},
		{"http://a.example/", &client.StatusError{Status: 404}, ""},
		{"http://a.example/", errors.New("no route"), ""},
		{"http://a.example/", nil, ""},
	} {
		got := ""
		if err := redirectError(c.address, c.err); err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%s, %v: %q, want %q", c.address, c.err, got, c.want)
		}
	}
}

func TestToolsSendThePasswordAndDoNotPrintIt(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{
		{"health"},
		{"sub", "/a", "--transport", "websocket"},
		{"pub", "/a", "1", "--transport", "long-polling"},
		{"load", "--clients", "1", "--transport", "websocket"},
		{"load", "--clients", "1", "--transport", "long-polling"},
		{"chaos", "--clients", "1"},
	} {
		t.Run(strings.Join(args, " "), func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				var sent atomic.Bool
				server := testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					user, password, _ := r.BasicAuth()
					sent.CompareAndSwap(false, user == "kim" && password == "sesame/")
					http.Redirect(w, r, "/elsewhere", http.StatusPermanentRedirect) // ends each tool at once
				}))
				at := server.Listener.Addr().String()
				for _, url := range []string{"http://kim:sesame%2F@" + at + "/cometd", "kim:sesame@" + at, "http://kim:open sesame@" + at} {
					var said strings.Builder
					status := program(nil).Run(testenv.Context(t), cli.Call{
						Args:      append([]string{args[0], url}, args[1:]...),
						LookupEnv: func(string) (string, bool) { return "", false }, Stdout: &said, Stderr: &said,
					})
					if status == cli.ExitDone || strings.Contains(said.String(), "sesame") {
						t.Errorf("%s: status %d: %s", url, status, &said)
					}
				}
				if !sent.Load() {
					t.Error("the server did not get the password")
				}
			})
		})
	}
}

func TestAChannelNameStaysOnItsLine(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	(&subscriber{out: &out}).printMessage(&bayeux.Message{Channel: "/a 1\n/b", Data: "2"})
	if want := `/a 1\u000a/b 2` + "\n"; out.String() != want {
		t.Errorf("%q, want %q", &out, want)
	}
}
