package comet

import (
	"slices"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet/internal/park"
	"github.com/halleycomet/halley/internal/web/endpoint"
)

// poll serves one request of long-polling or, with a callback, callback-polling.
func (s *Server) poll(ctx *fasthttp.RequestCtx, t transport, callback string, mayBePeer bool) {
	messages, err := s.messages(ctx, t)
	if err != nil {
		s.refuseError(ctx, err)
		return
	}
	if s.failCheck(ctx, messages) {
		return
	}
	x := &exchange{
		srv: s, transport: t, mayBePeer: mayBePeer, alone: len(messages) == 1,
		remote: ctx.RemoteAddr(), conn: ctx.Conn(), request: s.requestInfoOf(ctx), cookie: s.cookieOf(ctx),
	}
	if len(messages) > 0 {
		if !alone(messages) {
			s.refuse(ctx, RefusedAlone, fasthttp.StatusBadRequest, "a handshake must be the only message of its request")
			return
		}
		if messages[0].Channel != bayeux.MetaHandshake {
			x.session = x.find(messages[0].ClientID)
		}
	}
	if x.session == nil { // only a handshake needs it
		if f := s.forwardedOf(ctx); f != nil {
			x.remote = f
		}
	}
	if x.session == nil && !s.slowDown(ctx, messages) {
		return
	}
	x.carries = x.session != nil && messages[0].Channel != bayeux.MetaConnect && t != callbackPolling
	if x.carries {
		// What is queued from here on travels with this answer, ahead of the
		// replies; a held connect is not woken for it.
		x.session.startBatch()
		defer x.session.endBatch()
	}
	if c := park.ConnOf(ctx); c != nil && s.policy != nil && slices.ContainsFunc(messages, notConnect) {
		c.Blocking() // the policy may take its time, but not that of the few workers
	}
	x.handle(messages)
	for _, f := range x.afterReply {
		defer f()
	}
	if x.handshaken {
		s.setCookie(ctx, x.cookie, x.newCookie)
	}
	a := answer{callback: callback, replies: x.replies}
	for i := range x.connects {
		c := &x.connects[i]
		why, ok := s.await(ctx, x, c, callback)
		if !ok {
			return
		}
		a.connect(s, x.session, c, why)
	}
	if x.carries {
		a.addMessages(x.session.take())
	}
	a.addMessages(x.withHandshake)
	s.respond(ctx, x.session, &a)
	if x.session == nil {
		s.failBackendPublish(ctx, messages)
	}
}

// failBackendPublish gives an error status to a backend whose messages have no session, and were not taken by the API.
func (s *Server) failBackendPublish(ctx *fasthttp.RequestCtx, messages []bayeux.Message) {
	publishes := func(m bayeux.Message) bool { return bayeux.KindOf(m.Channel) != bayeux.Meta }
	switch {
	case ctx.UserValue(endpoint.HasAPIToken{}) != nil && slices.ContainsFunc(messages, publishes):
		ctx.SetStatusCode(fasthttp.StatusBadRequest)
	case endpoint.IsBackendPublish(&ctx.Request.Header, messages, s.intercept != nil):
		ctx.SetStatusCode(fasthttp.StatusUnauthorized)
		ctx.Response.Header.Set(fasthttp.HeaderWWWAuthenticate, `Bearer realm="HALLEY_API_TOKEN"`)
	}
}

func notConnect(m bayeux.Message) bool { return m.Channel != bayeux.MetaConnect }

// alone reports whether a request obeys the rule that a handshake must be its only message. Faye's
// clients are exempt: they batch pending publishes with the handshake, and would retry a refused
// request forever. Their handshake is answered, and the other messages fail with an unknown session.
func alone(messages []bayeux.Message) bool {
	if len(messages) < 2 {
		return true
	}
	handshakes, ofFaye := 0, false
	for i := range messages {
		if messages[i].Channel == bayeux.MetaHandshake {
			ofFaye = bayeux.IsFaye(&messages[i])
			handshakes++
		}
	}
	return handshakes == 0 || handshakes == 1 && ofFaye
}

// respond passes an answer to the HTTP server. If a large answer does not fit in the backlog, it is
// dropped and the connection is closed.
func (s *Server) respond(ctx *fasthttp.RequestCtx, session *session, a *answer) {
	if a.last {
		ctx.SetConnectionClose()
	}
	size := a.size()
	large := size > writeChunk
	if large && !s.backlog.reserve(size) {
		s.answerDropped(session, len(a.messages))
		ctx.Response.ResetBody()
		ctx.SetConnectionClose()
		ctx.SetStatusCode(fasthttp.StatusServiceUnavailable)
		return
	}
	body := a.appendTo(make([]byte, 0, size), &ctx.Response.Header)
	if large {
		ctx.Response.SetBodyStream(&largeBody{srv: s, conn: ctx.Conn(), rest: body, reserved: size}, len(body))
		return
	}
	ctx.Response.SetBodyRaw(body)
}

// slowDown delays a client that keeps polling on the same connection after being told that its session
// is unknown. It blocks the goroutine, since such clients are rare, and returns false if the client
// hangs up. Proxied requests are not delayed: many clients share the connection, and a balancer slows
// them down itself.
func (s *Server) slowDown(ctx *fasthttp.RequestCtx, messages []bayeux.Message) bool {
	if len(messages) == 0 || messages[0].Channel != bayeux.MetaConnect || proxied(&ctx.Request.Header) {
		return true
	}
	client, id := s.tarpit.Of(ctx.RemoteAddr().String()), messages[0].ClientID
	delay := client.Delay(id)
	client.RecordRefusal(id)
	if delay == 0 {
		return true
	}
	gone := make(chan struct{})
	defer s.watchClient(ctx, func() { close(gone) })()
	timer := time.NewTimer(delay)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-s.life.Done():
	case <-gone:
		ctx.SetConnectionClose()
		return false
	}
	return true
}
