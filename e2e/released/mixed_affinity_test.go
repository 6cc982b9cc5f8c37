//go:build e2e && full

package released

import (
	"net/http"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/wire"
)

// Users stay on their application server when a balancer of the other version gets their affinity cookie. The cookie
// names the server by its URL, whose port differs in each run, so it cannot be a fixture.
func TestAffinityCookieAcrossVersions(t *testing.T) {
	t.Parallel()
	old := lastRelease().programs(t)
	testAffinityCookie(t, old, current(t))
	testAffinityCookie(t, current(t), old)
}

func testAffinityCookie(t *testing.T, issuer, reader programs) {
	urls := map[string]string{"a": startApplication(t, "a"), "b": startApplication(t, "b")}
	front := launchInFrontOf(t, reader, urls["a"], urls["b"])
	for want, url := range urls {
		cookie := cookieIn(t, getPage(t, launchInFrontOf(t, issuer, url), "").Header, "HALLEY_SERVER")
		// Without the cookie, all these requests from one address would go to the same server, or alternate.
		for range 5 {
			if got := string(getPage(t, front, cookie).Body); got != want {
				t.Fatalf("%s with the cookie %s of %s: got server %q, want %q", front.Name, cookie, issuer.version, got, want)
			}
		}
	}
}

func launchInFrontOf(t *testing.T, p programs, urls ...string) *server {
	t.Helper()
	balancer := launch(t, cloud.New(t), p, "balancer", "serve", append([]string{"--comets", strings.Join(urls, ",")}, patientChecks...)...)
	balancer.awaitHealthy(t, len(urls))
	return balancer
}

func getPage(t *testing.T, balancer *server, cookie string) *wire.Answer {
	t.Helper()
	browser := wire.New(t, "http://"+balancer.listen)
	browser.Cookie = cookie
	browser.Header.Set("Accept", "text/html")
	response, err := browser.Do(t.Context(), http.MethodGet, "/", "", nil)
	must(t, err)
	return response
}
