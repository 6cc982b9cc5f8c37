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
func TestAuthorizationHeaderCountsOverJSONPOnlyForKnownPages(t *testing.T) {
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
		for _, anonymous := range []bool{false, true} {
			t.Run(fmt.Sprint(c, anonymous), func(t *testing.T) {
				t.Parallel()
				testenv.Run(t, func(t *testing.T) {
					a := newApplicationWithOrigins(t, strings.Fields(c.origins), anonymous)
					token := tokenOf("ann", "", time.Hour)
					header := http.Header{"Authorization": {"Bearer " + token}, "Referer": {strings.Replace(c.referer, own, "http://"+a.host+"/", 1)}}
					handshake := func(ext string) string {
						return `[{"channel":"/meta/handshake","ext":{"halley.session":{}` + ext + `}}]`
					}
					jsonp := func(ext string) string {
						return a.send(http.MethodGet, "?jsonp=f&message="+url.QueryEscape(handshake(ext)), "", header)
					}
					const isUser = `"user":"ann"`

					got := jsonp("")
					if strings.Contains(got, isUser) != c.counts || strings.Contains(got, succeeded) != (c.counts || anonymous) {
						t.Errorf("got %s, want the header to count: %v", got, c.counts)
					}
					if !c.counts && !anonymous && !strings.Contains(fmt.Sprint(a.logged.FilterMessage("handshake refused").All()), "origin") {
						t.Error("the log does not give the reason origin")
					}
					if got := jsonp(`,"token":"` + token + `"`); !strings.Contains(got, isUser) {
						t.Errorf("a token in ext got %s", got)
					}
					if got := a.send(http.MethodPost, "", handshake(""), header); !strings.Contains(got, isUser) {
						t.Errorf("a POST got %s", got)
					}
				})
			})
		}
	}
}

// newApplicationWithOrigins runs a comet that checks tokens, and has no backend.
func newApplicationWithOrigins(t *testing.T, origins []string, anonymous bool) *application {
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, tokenSecret, 0o600); err != nil {
		t.Fatal(err)
	}
	return newApplication(t, func(c *node.Config) {
		c.Backend = node.Config{}.Backend
		c.Access.SecretFile = secret
		c.Access.Anonymous = anonymous
		c.Server = new(comet.DefaultConfig())
		c.Server.Origins = origins
	})
}

func TestForeignJSONPWithoutTokenIsMissing(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newApplicationWithOrigins(t, nil, false)
		a.send(http.MethodGet, "?jsonp=f&message="+url.QueryEscape(`[{"channel":"/meta/handshake"}]`), "", http.Header{})
		if got := fmt.Sprint(a.logged.FilterMessage("handshake refused").All()); !strings.Contains(got, "missing") {
			t.Errorf("got the log lines %s, want the reason missing", got)
		}
	})
}
