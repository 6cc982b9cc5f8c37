package balancer

import (
	"bytes"
	"errors"
	"io"
	"net"
	"net/netip"
	"runtime/debug"
	"strings"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/headers"
	"github.com/halleycomet/halley/balancer/internal/scanner"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/internal/web/clientip"
	"github.com/halleycomet/halley/internal/web/endpoint"
	"github.com/valyala/fasthttp"
	"go.uber.org/zap"
)

// Reasons for which a request is refused.
const (
	reasonMethod      Reason = "method"       // CONNECT, TRACE
	reasonVersion     Reason = "version"      // not HTTP/1.0 or 1.1
	reasonExpectation Reason = "expectation"  // Expect with anything but 100-continue
	reasonUpgradeBody Reason = "upgrade_body" // an upgrade with a body
	reasonOrigin      Reason = "origin"       // JSONP from a page that Config.Origins does not allow
	reasonTooLarge    Reason = "too_large"    // a Bayeux body over Limits.MaxBody
	reasonBody        Reason = "body"         // the body did not come, or is malformed
	reasonMalformed   Reason = "malformed"    // no HTTP request
	reasonHeaders     Reason = "headers"      // a head that is too long
	reasonPlainHTTP   Reason = "plain_http"   // redirected to https
	reasonTimeout     Reason = "timeout"      // a head that did not come
	reasonPanic       Reason = "panic"        // a bug in the balancer
)

// guard wraps a handler so that a panic fails only its request, and an unread body is never parsed as the
// next request.
func (b *Balancer) guard(handler fasthttp.RequestHandler) fasthttp.RequestHandler {
	return func(ctx *fasthttp.RequestCtx) {
		trailers := headers.WatchTrailers(&ctx.Request.Header)
		var moving *webSocket // whose upgrade this request repeats
		if c := clientOf(ctx.Conn()); c != nil {
			c.rests.Store(0)
			if c.handoff != nil && c.handoff.waited != nil {
				moving = c.handoff.waited.socket
			}
		}
		defer func() {
			if r := recover(); r != nil {
				b.log.Error("panic in a handler", zap.Any("panic", r), zap.ByteString("stack", debug.Stack()))
				headers.ResetResponse(ctx)
				b.refuse(ctx, reasonPanic, fasthttp.StatusInternalServerError, "internal error\n")
				ctx.SetConnectionClose()
			}
			b.addHSTS(ctx)
			finishBody(ctx)
			if trailers.Came(&ctx.Request.Header) {
				ctx.SetConnectionClose()
			}
			if ctx.Hijacked() {
				leaveWorker(ctx.Conn()) // another goroutine goes on with it
			}
			if c := clientOf(ctx.Conn()); b.isStopping() || c != nil && c.slot != nil && c.slot.yielded.Load() {
				ctx.SetConnectionClose()
			}
			headers.RestoreNames(ctx)
			saveHijackedHead(ctx)
		}()
		if announcedTooMuch(&ctx.Request.Header) {
			b.refuseTooLarge(ctx, 0)
			leaveUnread(ctx.Conn(), true)
			return
		}
		handler(ctx)
		if moving != nil {
			b.notTaken(ctx, moving)
		}
	}
}

// Handler serves one request. It depends on the settings of the balancer's own server, so call it only from a handler
// passed to [Balancer.ServeHandler], for requests that your handler does not serve.
func (b *Balancer) Handler(ctx *fasthttp.RequestCtx) {
	h := &ctx.Request.Header
	odd := headers.Malformed(h)
	switch {
	case h.IsConnect(), h.IsTrace():
		b.refuse(ctx, reasonMethod, fasthttp.StatusMethodNotAllowed, "method not allowed\n")
		ctx.SetConnectionClose()
		return
	case !h.IsHTTP11() && string(h.Protocol()) != "HTTP/1.0":
		b.refuse(ctx, reasonVersion, fasthttp.StatusHTTPVersionNotSupported, "HTTP version not supported\n")
		ctx.SetConnectionClose()
		return
	case odd != "":
		b.refuse(ctx, reasonMalformed, fasthttp.StatusBadRequest, odd)
		ctx.SetConnectionClose()
		return
	case headers.UnknownExpectation(h):
		b.refuse(ctx, reasonExpectation, fasthttp.StatusExpectationFailed, "unsupported value in the Expect header\n")
		ctx.SetConnectionClose()
		return
	}
	if b.toHTTPS(ctx) {
		return
	}
	body := bodyOf(ctx)
	rq := b.newRequest(ctx)
	if body == nil && headers.HasContentLength(h) {
		rq.from.Body = 0
	}
	under := underPath(h, rq.conf.Path)
	rq.Browser = headers.AcceptsHTML(h) || headers.PostsFromOwnPage(h)
	rq.Endpoint = under && !rq.Browser && (rq.conf.Path != "/" || h.IsOptions()) // pages may lie below the path
	switch {
	case headers.IsUpgrade(h) && body != nil:
		b.refuse(ctx, reasonUpgradeBody, fasthttp.StatusBadRequest, "an upgrade request must not have a body\n")
		ctx.SetConnectionClose()
	case headers.IsUpgrade(h):
		b.serveUpgrade(ctx, rq, under)
	case b.forAPI(rq):
		b.serveAPI(ctx, rq, body)
	case under && h.IsGet() && ctx.QueryArgs().Has("message") && !rq.conf.origins.AllowsJSONP(h):
		// Leaving out CORS headers does not keep a page from reading a script. The fast path takes no GET.
		b.refuse(ctx, reasonOrigin, fasthttp.StatusForbidden, "this origin is not allowed; see the balancer's setting origins\n")
	case under:
		b.serveBayeux(ctx, rq, body)
	case b.pages == nil || !b.pages(ctx):
		b.servePage(ctx, rq, body)
	}
}

// newRequest gathers the facts by which any request is routed.
func (b *Balancer) newRequest(ctx *fasthttp.RequestCtx) *request {
	rq := &request{ctx: ctx, waits: waitedBefore(ctx)}
	rq.rec = record{began: rq.waits.arrived, kind: recordPage}
	rq.learn(&ctx.Request.Header, b.inForce(), peerOf(ctx), ctx.IsTLS())
	rq.readLogin(&ctx.Request.Header)
	rq.out.From = upstream.OriginOf(rq.conf.CometProxyProtocol, rq.IP, ctx.RemoteAddr(), ctx.LocalAddr())
	if c, ok := ctx.Conn().(*secureConn); ok {
		rq.from.Subject = c.subject
	}
	if rq.prior = priorAttemptOf(ctx.Conn()); rq.prior != nil {
		rq.rec.began, rq.waits.arrived = rq.prior.began, rq.prior.began
		if len(rq.prior.id.Bytes()) > 0 {
			rq.from.ID = rq.prior.id // the ID already sent to the comet
		}
	}
	rq.out.Worker = workerOf(ctx.Conn())
	return rq
}

// learn fills in rq from the request header.
func (rq *request) learn(h *fasthttp.RequestHeader, conf *inForce, peer netip.Addr, https bool) {
	rq.conf = conf
	rq.RoutingKeys = fleet.RoutingKeys{Kind: fleet.KindPage, IP: conf.proxies.Client(peer, h.PeekAll(fasthttp.HeaderXForwardedFor))}
	rq.from = headers.NewRequest(conf.heads, h, peer, conf.proxies.Contain(peer), https)
	rq.idempotency = notIdempotent
	rq.out.Wait = conf.Limits.UpstreamTimeout
	rq.hold = conf.Limits.Hold
	rq.Cookie, rq.SeveralCookies = headers.ReadCookie(h.PeekAll(fasthttp.HeaderCookie), conf.Cookie.Name)
}

// serveUpgrade serves an upgrade to WebSocket, of the Bayeux path or another.
func (b *Balancer) serveUpgrade(ctx *fasthttp.RequestCtx, rq *request, bayeuxPath bool) {
	rq.Upgrade, rq.NoUserAgent = true, len(ctx.Request.Header.UserAgent()) == 0
	if bayeuxPath {
		rq.Kind = fleet.KindBayeux
	}
	rq.rec.kind = recordUpgrade
	rq.idempotency = idempotent // no message has been sent yet
	rq.from.Upgrade = true
	rq.out.Alone = true
	rq.Movable = bayeuxPath && b.movable(ctx)
	rq.from.Readable = rq.Movable
	if s := rq.waits.socket; s != nil {
		rq.ClientID, rq.Anew = s.to, s.to == ""
		rq.from.Uncompressed = strings.HasSuffix(s.terms.Value(), "\n") // it has no extensions, and can get none now
		rq.waits.admitted = rq.waits.admitted || !rq.Anew               // no session begins
	}
	switch o := b.deliver(rq, b.passUpgrade(ctx, rq)); {
	case o == nil:
	case o.hangUp || !bayeuxPath:
		b.answer(ctx, rq, o)
	default:
		b.answerSocket(ctx, rq, o)
	}
}

// maxKeptMessages is how many parsed messages of a request are kept while it waits: short ones take ten times the memory
// of their text. A longer batch reaches its comet all the same, but the balancer cannot reply to it in Bayeux.
const maxKeptMessages = 4096

// serveBayeux serves a request to the Bayeux path. The body is buffered, because it decides the route and
// may have to be resent. A body that cannot be parsed as messages is routed by cookie or address and left
// for the comet to refuse, so the client gets the same answer as without a balancer.
func (b *Balancer) serveBayeux(ctx *fasthttp.RequestCtx, rq *request, body *clientBody) {
	if body != nil {
		whole, err := readAll(body, int64(ctx.Request.Header.ContentLength()), rq.conf.Limits.MaxBody)
		switch {
		case errors.Is(err, errTooLarge):
			b.refuseTooLarge(ctx, body.read)
			return
		case err != nil:
			b.refuseBody(ctx, body, err)
			return
		}
		rq.out.Body = whole
	}
	if body != nil {
		rq.from.Body = int64(len(rq.out.Body))
	}
	switch messages, callback, err := readMessages(ctx, rq.out.Body); {
	case len(messages) > maxKeptMessages:
		rq.Kind, rq.ClientID = fleet.KindBayeux, strings.Clone(scanner.FactsOf(messages).ClientID)
	case err == nil:
		rq.Kind = fleet.KindBayeux
		rq.messages, rq.callback = messages, callback
		rq.rec.kind = recordMessage
		facts := scanner.FactsOf(messages)
		rq.ClientID, rq.Handshake, rq.Faye = facts.ClientID, facts.Handshake, facts.Faye
		rq.idempotency = idempotencyOf(messages)
		rq.API = rq.sessionless(&ctx.Request.Header) && b.hasAPI(rq)
		rq.out.Watcher = &upstream.Watcher{Watcher: b.watch, Conn: ctx.Conn(), Out: &rq.out}
		if facts.Connect {
			rq.out.Wait, rq.out.Held = rq.conf.Limits.ConnectTimeout, true
			rq.rec.kind = recordPoll
		}
	case ctx.IsOptions():
		rq.preflight, rq.idempotency = true, idempotent
		rq.hold = 0 // not worth waiting for
	}
	if o := b.deliver(rq, b.passAnswer(ctx, rq)); o != nil {
		if rq.preflight && !o.hangUp {
			b.answerPreflight(ctx, rq)
			return
		}
		b.answer(ctx, rq, o)
	}
}

// passAnswer passes the answer to a request on, with the cookie that was decided.
func (b *Balancer) passAnswer(ctx *fasthttp.RequestCtx, rq *request) pass {
	return func(w *upstream.Conn, d fleet.Decision, end func()) *upstream.Failure {
		rq.rec.answer, rq.rec.keepsAnswer = nil, rq.rec.kind == recordPoll && b.drains.rebalancer.census.Load() != nil
		if rq.migration != nil || rq.called || d.Reason == ReasonDraining {
			return b.passWhole(rq, w, d, end) // an existing session, so no cookie is set
		}
		rq.rec.sniffer = b.snifferOf(rq, d.Comet)
		fail := relay(ctx, w, getReader(w), &rq.conf.Limits, &rq.rec, b.answered(rq, d, end),
			func(answer []byte) bool { return b.denied(rq, d, answer) })
		if fail != nil {
			return fail
		}
		if rq.rec.lost {
			b.slowLoser(rq)
		}
		rq.from.SetResponseID(ctx)
		if d.SetCookie != "" {
			ctx.Response.Header.Add(fasthttp.HeaderSetCookie, rq.conf.Cookie.SetCookie(d.SetCookie))
		}
		b.setPin(rq, d)
		return nil
	}
}

// refuse rejects a request without sending it to a comet.
func (b *Balancer) refuse(ctx *fasthttp.RequestCtx, why Reason, status int, text string) {
	refuse(ctx, status, text)
	b.finishRefused(ctx, why, status, 0)
}

// parseError answers input that fasthttp could not parse as a request. The answer never echoes the input.
func (b *Balancer) parseError(ctx *fasthttp.RequestCtx, err error) {
	var small *fasthttp.ErrSmallBuffer
	var timeout net.Error
	switch {
	case errors.As(err, &small):
		b.refuse(ctx, reasonHeaders, fasthttp.StatusRequestHeaderFieldsTooLarge, "the request header is too large\n")
	case errors.As(err, &timeout) && timeout.Timeout(), errors.Is(err, fasthttp.ErrTimeout):
		b.refuse(ctx, reasonTimeout, fasthttp.StatusRequestTimeout, "the request did not arrive in time\n")
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.As(err, &timeout):
		// The client closed or half-closed the connection. This is not counted as a request.
		refuse(ctx, fasthttp.StatusBadRequest, "the request is incomplete\n")
	default:
		b.refuse(ctx, reasonMalformed, fasthttp.StatusBadRequest, "this is not an HTTP request\n")
	}
}

// underPath tells whether a request is for the Bayeux endpoint: the path itself and
// everything below it.
func underPath(h *fasthttp.RequestHeader, prefix string) bool {
	path, _ := headers.Target(h)
	path, _, _ = bytes.Cut(path, []byte{'?'})
	return endpoint.MayReach(prefix, path)
}

// peerOf returns the remote address of the connection.
func peerOf(ctx *fasthttp.RequestCtx) netip.Addr {
	if a, ok := ctx.RemoteAddr().(*net.TCPAddr); ok {
		return clientip.Normalize(a.AddrPort().Addr())
	}
	return netip.IPv4Unspecified()
}
