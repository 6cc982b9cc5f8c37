package client

import (
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
)

func TestStatusErrorNamesWhereARedirectLeads(t *testing.T) {
	asked := &http.Request{URL: &url.URL{Scheme: "http", Host: "a.example", Path: "/cometd"}}
	for _, c := range []struct {
		status             int
		location, to, says string
	}{
		{308, "https://a.example/cometd", "https://a.example/cometd", "HTTP status 308, a redirect to https://a.example/cometd"},
		{302, "login?to=x", "http://a.example/login?to=x", "HTTP status 302, a redirect to http://a.example/login?to=x"},
		{307, "", "", "HTTP status 307"},
		{302, "http://a.example/\x1b[2J", "", "HTTP status 302"},
		{404, "https://a.example/", "", "HTTP status 404"},
	} {
		resp := &http.Response{StatusCode: c.status, Header: http.Header{}, Request: asked}
		if c.location != "" {
			resp.Header.Set("Location", c.location)
		}
		if err := statusError(resp); err.Location != c.to || err.Error() != c.says {
			t.Errorf("%d %q: %q, says %q", c.status, c.location, err.Location, err)
		}
	}
}

// A status error quotes a plain-text body, but not a proxy's HTML page.
func TestStatusErrorSaysWhy(t *testing.T) {
	for _, c := range []struct{ kind, body, says string }{
		{"text/plain; charset=utf-8", "this address speaks https\nand more", "HTTP status 400: this address speaks https"},
		{"text/plain", "\x1b[2Jclear", "HTTP status 400: [2Jclear"},
		{"text/html", "<html>", "HTTP status 400"},
		{"text/plain", "", "HTTP status 400"},
	} {
		resp := &http.Response{StatusCode: 400, Header: http.Header{"Content-Type": {c.kind}}, Body: io.NopCloser(strings.NewReader(c.body))}
		if got := statusError(resp).Error(); got != c.says {
			t.Errorf("%q", got)
		}
	}
}
