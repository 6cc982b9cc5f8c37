package endpoint

import (
	"strings"
	"testing"

	"github.com/valyala/fasthttp"
)

func TestContains(t *testing.T) {
	for _, c := range []struct {
		endpoint, path string
		has            bool
	}{
		{"/cometd", "/cometd", true},
		{"/cometd", "/cometd/", true},
		{"/cometd", "/cometd/handshake", true},
		{"/cometd", "/cometd;jsessionid=node01", true},
		{"/cometd", "/cometd;jsessionid=node01/handshake", true},
		{"/cometd", "/cometd/handshake;jsessionid=node01", true},
		{"/cometd", "/cometd;", true},
		{"/cometd", "/%63ometd", true},
		{"/cometd", "/%63%6F%6d%65%74%64;a/connect", true},
		{"/cometd", "/cometd%2Fhandshake", true},
		{"/cometd", "%2Fcometd", true},
		{"/cometd", "/cometd/../admin", true},
		{"/cometd", "//cometd", true},
		{"/app/cometd", "/;a/app//%2fcometd//connect", true},
		{"/cometd", "/a/../cometd", false},
		{"/cometd", "/cometdx", false},
		{"/cometd", "/cometdx;/cometd", false},
		{"/cometd", "/cometd%78", false},
		{"/cometd", "/cometd%3Ba", false}, // escaped it begins no parameters
		{"/cometd", "/comet;d", false},
		{"/cometd", "/%63omet", false},
		{"/cometd", "/cometd%", false},
		{"/cometd", "/%6", false},
		{"/cometd", "/", false},
		{"/cometd", "", false},
		{"/cometd", "*", false},
		{"/app/cometd", "/app;a=b/cometd;c/connect", true},
		{"/app/cometd", "/app;a=b", false},
		{"/my%20app", "/my%20app/connect", true},
		{"/", "/", true},
		{"/", "/;a", true},
		{"/", "/any%20thing;a", true},
		{"/", "*", false},
	} {
		if Contains(c.endpoint, []byte(c.path)) != c.has {
			t.Errorf("%s: %s: %v", c.endpoint, c.path, !c.has)
		}
	}
}

func TestWithoutParameters(t *testing.T) {
	for path, want := range map[string]string{
		"/cometd": "/cometd", "/cometd;a=b": "/cometd", "/a;b;c/d;e/": "/a/d/", "/a%3Bb": "/a%3Bb", ";a": "", "": "", "/;a/;b": "//",
	} {
		if got := string(WithoutParameters([]byte(path))); got != want {
			t.Errorf("%s: %q, want %q", path, got, want)
		}
	}
}

// The balancer recognizes every path that a resolving server maps to the endpoint, and a comet serves no other.
func FuzzReadersAgree(f *testing.F) {
	for _, path := range []string{"cometd", "/cometd", "a/../cometd", "a/%2e%2E;x/cometd/b", "./cometd", "cometd/..", "cometd%2f..%2fa", "cometd/..;/a"} {
		f.Add(path)
	}
	f.Fuzz(func(t *testing.T, rest string) {
		path := []byte("/" + rest)
		var uri fasthttp.URI
		uri.SetPathBytes(WithoutParameters(path))
		resolved := strings.HasPrefix(string(uri.Path())+"/", "/cometd/")
		if (resolved && !MayReach("/cometd", path)) || (!resolved && Contains("/cometd", path) && !HasDotDot(path)) {
			t.Errorf("%q resolves to %q", path, uri.Path())
		}
	})
}
