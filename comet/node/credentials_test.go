package node_test

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/node"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// A proxy in front may have made the header of a cookie, which the browser sends for any page.
func TestAuthorizationHeaderCountsOverJSONPOnlyForAllowedPages(t *testing.T) {
	t.Parallel()
	const own, listed, foreign = "own", "https://app.example/page", "https://blog.example/"
	for _, c := range []struct {
		origins, referer string
		counts           bool
	}{
		{"", own, true},
		{"", foreign, false},
		{"", "", false},
		{"https://app.example", listed, true},
		{"https://app.example", own, true},
		{"https://app.example", "", false},
		{"*", foreign, true},
		{"*", "", true},
		{"null", "", true},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				a := newApplicationWithOrigins(t, strings.Fields(c.origins))
				referer := strings.Replace(c.referer, own, "http://"+a.host+"/", 1)
				header := http.Header{"Authorization": {"Bearer " + tokenOf("ann", "", time.Hour)}, "Referer": {referer}}
				query := "?jsonp=f&message=" + url.QueryEscape(`[{"channel":"/meta/handshake","ext":{"halley.session":{}}}]`)
				want := "origin is not allowed"
				if c.counts {
					want = `"user":"ann"`
				}
				if got := a.send(http.MethodGet, query, "", header); !strings.Contains(got, want) {
					t.Errorf("got %s, want %s", got, want)
				}
			})
		})
	}
}

// newApplicationWithOrigins runs a comet that checks tokens, and has no backend.
func newApplicationWithOrigins(t *testing.T, origins []string) *application {
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, tokenSecret, 0o600); err != nil {
		t.Fatal(err)
	}
	return newApplication(t, func(c *node.Config) {
		c.Backend = node.Config{}.Backend
		c.Access.SecretFile = secret
		c.Server = new(comet.DefaultConfig())
		c.Server.Origins = origins
	})
}
