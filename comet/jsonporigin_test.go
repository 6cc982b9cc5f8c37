package comet

import (
	"net/url"
	"testing"
)

func TestJSONPObeysOrigins(t *testing.T) {
	t.Parallel()
	f := start(t, func(c *Config) { c.Origins = []string{"https://app.example"} })
	path := "/cometd/handshake?jsonp=cb&message=" + url.QueryEscape(`[{"channel":"/meta/handshake"}]`)
	for header, want := range map[string]int{
		"Referer: https://app.example/chat":   200,
		"Referer: http://comet.example/chat":  200,
		"Sec-Fetch-Site: same-origin":         200,
		"Referer: https://other.example/chat": 403,
		"Sec-Fetch-Site: cross-site":          403,
	} {
		if r := f.request("GET", path, "", header); r.status != want {
			t.Errorf("%s: status %d, want %d", header, r.status, want)
		}
	}
	if sessions, refused := f.Sessions(), f.refusals(RefusedOrigin); sessions != 3 || refused != 2 {
		t.Errorf("%d sessions, %v refusals", sessions, refused)
	}
}
