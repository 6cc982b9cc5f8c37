package endpoint

import (
	"bytes"
	"strings"

	"github.com/valyala/fasthttp"
)

// IsReadyCheck reports whether a request is a GET or HEAD of exactly the path readyz below an endpoint. It serves load balancers
// that can only check the clients' port. Below the endpoint, it hides no page of an application.
func IsReadyCheck(ctx *fasthttp.RequestCtx, endpoint string) bool {
	if !ctx.IsGet() && !ctx.IsHead() {
		return false
	}
	dir, ok := bytes.CutSuffix(ctx.URI().PathOriginal(), []byte("/readyz"))
	return ok && string(dir) == strings.TrimSuffix(endpoint, "/")
}

// AnswerReadyCheck gives only the status, because anybody may ask.
func AnswerReadyCheck(ctx *fasthttp.RequestCtx, isReady bool) {
	ctx.Response.Header.Set(fasthttp.HeaderCacheControl, "no-store")
	ctx.SetContentType("text/plain; charset=utf-8")
	if isReady {
		ctx.SetBodyString("ready\n")
		return
	}
	ctx.SetStatusCode(fasthttp.StatusServiceUnavailable)
	ctx.SetBodyString("not ready\n")
}
