package comet

import (
	"bytes"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/internal/web/endpoint"
)

// endAPIKeepAlive makes a draining comet's response to a backend close its connection. A backend that reaches the comets
// through one address would otherwise stay with this comet, be refused again and again, and lose a request at the end.
//
// A proxy chooses a comet for each request, and a Bayeux client still needs this one, so both keep their connections.
func (s *Server) endAPIKeepAlive(ctx *fasthttp.RequestCtx) {
	if !s.draining.Load() || ctx.Hijacked() {
		return
	}
	h := &ctx.Request.Header
	isProxied := len(h.Peek(fasthttp.HeaderXForwardedFor)) > 0 || len(h.Peek(endpoint.ProxiedHeader)) > 0
	if !isProxied && bytes.HasPrefix(ctx.Path(), []byte(endpoint.APIPath+"/")) {
		ctx.SetConnectionClose()
	}
}
