package balancer

import (
	"bytes"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/web/endpoint"
	"github.com/valyala/fasthttp"
)

// isAPIRequest reports whether a request is for the comets' HTTP API. That depends only on its path. A balancer cannot tell
// a site without comets from one whose comets are all down, and the API's token must not reach other servers.
func isAPIRequest(h *fasthttp.RequestHeader) bool { return isUnderPath(h, endpoint.APIPath) }

// awaitAPISupport reports whether a publish without a session is for the API, and not for a server such as Faye. It waits for
// the first checks, within the time that the request may wait for a comet.
func (b *Balancer) awaitAPISupport(rq *request) bool {
	for seen := b.fleet.Snapshot(); !seen.Ready && b.waitOrPark(rq, rq.routeDeadline(fleet.Decision{}), seen) == waitFleetChanged; {
		seen = b.fleet.Snapshot()
	}
	return b.fleet.HasAPI()
}

// isSessionlessPublish reports whether Bayeux messages may be a publish in Faye's way: without a session, with the
// API's token.
func (rq *request) isSessionlessPublish(h *fasthttp.RequestHeader) bool {
	return rq.ClientID == "" && rq.idempotency == notIdempotent && h.IsPost() && len(h.Peek(fasthttp.HeaderAuthorization)) > 0
}

// serveAPI buffers the body, because a comet that is leaving hands the request back.
func (b *Balancer) serveAPI(ctx *fasthttp.RequestCtx, rq *request, body *clientBody) {
	h := &ctx.Request.Header
	rq.API = true
	if !b.bufferBody(ctx, rq, body) {
		return
	}
	if h.IsGet() || (h.IsPost() && len(h.Peek(endpoint.IdempotencyKey)) > 0) {
		rq.idempotency = idempotent
	}
	if o := b.forwardRequest(rq, b.answerRelay(rq)); o != nil {
		b.writeOwnAnswer(ctx, rq, o)
	}
}

// checkAPIDenial reports whether the comet has refused an API request untouched, for another one to take.
func (b *Balancer) checkAPIDenial(rq *request, c *fleet.Comet) bool {
	answer := &rq.ctx.Response
	if answer.StatusCode() != fasthttp.StatusServiceUnavailable || string(answer.Header.Peek(endpoint.APIHeader)) != endpoint.APIElsewhere {
		return false
	}
	b.fleet.NoteAPI(c.Current(), endpoint.APIElsewhere)
	return true
}

// convertToAPIError puts the balancer's own answer into the form of the API's errors.
func convertToAPIError(answer *fasthttp.Response) {
	code := "no_comet"
	switch answer.StatusCode() {
	case fasthttp.StatusBadGateway:
		code = "comet_lost"
	case fasthttp.StatusGatewayTimeout:
		code = "comet_timeout"
	case fasthttp.StatusTooManyRequests:
		code = "too_many_requests"
	}
	answer.Header.SetContentType("application/json")
	answer.SetBodyString(`{"error":"` + code + `","message":` + string(bayeux.String(string(bytes.TrimSpace(answer.Body())))) + "}\n")
}
