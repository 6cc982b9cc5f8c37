package comet

import (
	"testing"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/internal/web/endpoint"
)

func TestDrainClosesOnlyDirectAPIConnections(t *testing.T) {
	t.Parallel()
	const publish = endpoint.APIPath + "/publish"
	for _, c := range []struct {
		path, forwardedFor string
		isDraining, want   bool
	}{
		{path: publish},
		{path: publish, isDraining: true, want: true},
		{path: publish, isDraining: true, forwardedFor: "192.0.2.1"},
		{path: "/cometd/halley.js", isDraining: true},
	} {
		s := newServer(t, nil)
		s.draining.Store(c.isDraining)
		var ctx fasthttp.RequestCtx
		ctx.Init(new(fasthttp.Request), nil, nil)
		ctx.Request.SetRequestURI(c.path)
		ctx.Request.Header.SetHost("comet")
		ctx.Request.Header.Set(fasthttp.HeaderXForwardedFor, c.forwardedFor)
		s.ownHandler(&ctx)
		if got := ctx.Response.ConnectionClose(); got != c.want {
			t.Errorf("%+v: the response closes its connection: %t", c, got)
		}
	}
}
