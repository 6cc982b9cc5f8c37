package balancer

import (
	"net/http"
	"net/url"
	"sync/atomic"
	"testing"
)

func TestJSONPObeysOrigins(t *testing.T) {
	t.Parallel()
	var passed atomic.Int32
	c := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("message") {
			passed.Add(1)
		}
		w.WriteHeader(http.StatusOK)
	})
	cfg := quick()
	cfg.Origins = []string{"https://app.example"}
	r := run(t, cfg, gossipOf(c))
	query := "?jsonp=cb&message=" + url.QueryEscape(`[{"channel":"/meta/handshake"}]`)
	for _, c := range []struct {
		path, header string
		want         int
	}{
		{"/cometd" + query, "Referer: https://app.example/chat", 200},
		{"/cometd" + query, "Sec-Fetch-Site: same-origin", 200},
		{"/cometd/handshake" + query, "Referer: https://other.example/chat", 403},
		{"/cometd" + query, "Sec-Fetch-Site: cross-site", 403},
		{"/cometd/client.js", "Referer: https://other.example/chat", 200}, // where Faye serves its client
		{"/page", "Referer: https://other.example/chat", 200},
	} {
		if got := r.get(c.path, c.header); got.status != c.want {
			t.Errorf("%+v: status %d", c, got.status)
		}
	}
	if n := passed.Load(); n != 2 {
		t.Errorf("%d handshakes reached the comet", n)
	}
}
