package comet

import (
	"testing"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/internal/web/endpoint"
)

func TestOnlyACometByItselfHasNoPages(t *testing.T) {
	t.Parallel()
	s := testServer(t, patience)
	want := func(what string, handler fasthttp.RequestHandler, pages string) {
		t.Helper()
		var ctx fasthttp.RequestCtx
		ctx.Request.Header.SetUserAgent(endpoint.CheckAgent)
		handler(&ctx)
		if got := string(ctx.Response.Header.Peek(endpoint.PagesHeader)); got != pages {
			t.Errorf("%s: %q", what, got)
		}
	}
	want("by itself", s.serveWithoutPages, endpoint.NoPages)
	want("mounted", s.FasthttpServer().Handler, "")
	s.Intercept(func(*fasthttp.RequestCtx) bool { return false })
	want("with the program's interceptor", s.serveWithoutPages, "")
	s.Intercept(func(ctx *fasthttp.RequestCtx) bool {
		ctx.Response.Header.Set(endpoint.APIHeader, endpoint.APIOffered)
		return false
	})
	want("with the API", s.serveWithoutPages, endpoint.NoPages)
}
