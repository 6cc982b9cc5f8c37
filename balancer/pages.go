package balancer

import (
	"github.com/halleycomet/halley/balancer/internal/headers"
	"github.com/valyala/fasthttp"
)

// wholeBody is the longest body that is read in full before the request is forwarded; fasthttp reads that
// far ahead anyway. Longer bodies, and those of unknown length, are streamed concurrently with the
// answer.
const wholeBody = 8 << 10

// ServePages adds your own pages to those of the comets. The handler is called first for each
// request outside [Config.Path], except upgrades, and returns whether it has answered. Unlike a
// handler for [Balancer.ServeHandler], it does not slow down Bayeux requests. Call ServePages
// before the balancer serves.
func (b *Balancer) ServePages(handler func(*fasthttp.RequestCtx) bool) { b.pages = handler }

// servePage proxies requests outside the Bayeux path, where existing fleets serve their pages. They are
// routed to the server that has the user's login. Any method and size is allowed,
// in full duplex.
func (b *Balancer) servePage(ctx *fasthttp.RequestCtx, rq *request, body *clientBody) {
	h := &ctx.Request.Header
	length := int64(h.ContentLength())
	switch {
	case body == nil:
		if h.IsGet() || h.IsHead() || h.IsOptions() {
			rq.idempotency = idempotent // safe methods (RFC 9110, 9.2.1)
		}
	case length > 0 && length <= wholeBody:
		whole, err := readAll(body, length, wholeBody)
		if err != nil {
			b.refuseBody(ctx, body, err)
			return
		}
		rq.out.Body, rq.from.Body = whole, length
	default:
		rq.body, rq.out.Stream, rq.out.Client, rq.out.Length = body, body, body.conn, max(length, headers.Chunked)
		rq.out.Alone = true
		rq.from.Body = rq.out.Length
	}
	if o := b.deliver(rq, b.passAnswer(ctx, rq)); o != nil {
		b.answer(ctx, rq, o)
	}
}
