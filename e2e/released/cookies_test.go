//go:build e2e

package released

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/wire"
)

// A browser that got the cookie BAYEUX_BROWSER from a release's comet returns to the comet with the same name.
func TestBrowserCookies(t *testing.T) {
	t.Parallel()
	c := cloud.New(t)
	names := []string{"a", "b"}
	comets := map[string]*cloud.Comet{}
	for _, name := range names {
		comets[name] = c.Comet(name, "--max-interval", "10m")
	}
	balancer := c.Balancer("front", patientChecks...)
	for _, name := range names {
		balancer.Takes(name)
	}
	forEachRelease(t, firstRelease, func(t *testing.T, r release) {
		var cookies map[string]string
		readJSON(t, r.fixture(t, "browser-cookies.json", func(path string) { recordBrowserCookies(t, r.programs(t), names, path) }), &cookies)
		for name, cookie := range cookies {
			// One handshake could reach the right comet by chance.
			for range 5 {
				client := wire.New(t, balancer.URL())
				client.Cookie = cookie
				client.MustHandshake()
				if !comets[name].Holds(client.ClientID) {
					t.Fatalf("with %s: got a session on the other comet, want one on %s", cookie, name)
				}
			}
		}
	})
}

func recordBrowserCookies(t *testing.T, p programs, names []string, path string) {
	t.Helper()
	cookies := map[string]string{}
	for _, name := range names {
		comet := launch(t, cloud.New(t), p, "comet", "serve", "--name", name)
		response, err := wire.New(t, comet.url()).Post(t.Context(),
			`[{"channel":"/meta/handshake","version":"1.0","supportedConnectionTypes":["long-polling"]}]`)
		must(t, err)
		cookies[name] = cookieIn(t, response.Header, "BAYEUX_BROWSER")
	}
	writeJSON(t, path, cookies)
}

// cookieIn returns a cookie that a response sets, as NAME=VALUE.
func cookieIn(t *testing.T, header http.Header, name string) string {
	t.Helper()
	for _, cookie := range (&http.Response{Header: header}).Cookies() {
		if cookie.Name == name {
			return name + "=" + cookie.Value
		}
	}
	t.Fatalf("got the cookies %q, want %s", header.Values("Set-Cookie"), name)
	return ""
}

// startApplication starts an application server and returns its URL. It passes the balancer's health checks, and
// responds to application requests with its name and a session cookie.
func startApplication(t *testing.T, name string) string {
	application := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			w.Header().Set("Content-Type", "application/json")
			io.WriteString(w, `[{"channel":"/meta/connect","successful":false,"error":"402::session_unknown"}]`)
			return
		}
		w.Header().Set("Content-Type", "text/html")
		http.SetCookie(w, &http.Cookie{Name: "session", Value: name})
		io.WriteString(w, name)
	}))
	t.Cleanup(application.Close)
	return application.URL
}
