package balancer

import (
	"net/http"
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// A shared cache may update its copy of a page with the headers of a response to HEAD.
func TestResponseToHeadIsMadePrivateForTheAffinityCookie(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startWithComets(t, quickConfig(), newFakeComet(t, "a", func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Set-Cookie", "sid=1") }))
		got, err := b.do(http.MethodHead, "/page", "")
		if err != nil {
			t.Fatal(err)
		}
		if cookieIn(got.header, "HALLEY_SERVER") == "" || !strings.Contains(got.header.Get("Cache-Control"), "private") {
			t.Errorf("got the headers %v, want the affinity cookie in a private response", got.header)
		}
	})
}
