package comet

import (
	"bytes"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/comet/js"
	"github.com/halleycomet/halley/internal/web/asset"
)

// script is halley.js. A comet serves it whether or not it has durable channels, so that a page does not depend on which
// comet responds.
var script = asset.New(js.Script)

// isScriptRequest reports whether a request is for PATH/halley.js.
func (s *Server) isScriptRequest(ctx *fasthttp.RequestCtx) bool {
	if !ctx.IsGet() && !ctx.IsHead() {
		return false
	}
	dir, ok := bytes.CutSuffix(ctx.Path(), []byte("/halley.js"))
	return ok && string(dir) == strings.TrimSuffix(s.cfg.Path, "/")
}

// serveScript answers pages of any origin: the script is no secret.
func serveScript(ctx *fasthttp.RequestCtx) {
	h := &ctx.Response.Header
	h.Set(fasthttp.HeaderCacheControl, "private, max-age=600") // private, because a balancer may add its cookie
	h.Set(fasthttp.HeaderAccessControlAllowOrigin, "*")
	h.Set(fasthttp.HeaderCrossOriginResourcePolicy, "cross-origin")
	h.Set(fasthttp.HeaderXContentTypeOptions, "nosniff")
	ctx.SetContentType("text/javascript; charset=utf-8")
	script.Serve(ctx)
}
