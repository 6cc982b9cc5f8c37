package balancer

import (
	"io"
	"net/http"
	"testing"

	"github.com/valyala/fasthttp"
)

// Pages of one's own are asked first, and only for what is outside the Bayeux path. Bayeux requests keep their short way.
func TestOwnPages(t *testing.T) {
	t.Parallel()
	a := newFakeComet(t, "a", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "the comet's") })
	asked := make(chan string, 10)
	cfg := quick()
	cfg.Comets = []string{a.url()}
	made, err := New(cfg, nil)
	if err != nil {
		t.Fatal(err)
	}
	made.ServePages(func(ctx *fasthttp.RequestCtx) bool {
		asked <- string(ctx.Path())
		if string(ctx.Path()) != "/mine" {
			return false
		}
		ctx.SetBodyString("mine")
		return true
	})
	b := start(t, made)
	b.until("ready", b.Ready)
	for path, want := range map[string]string{"/mine": "mine", "/other": "the comet's", "/cometd": "the comet's"} {
		resp, err := testClient.Get(b.url + path)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(resp.Body)
		resp.Body.Close()
		if string(body) != want {
			t.Errorf("%s: %q", path, body)
		}
	}
	if n := len(asked); n != 2 {
		t.Errorf("asked %d times", n)
	}
}
