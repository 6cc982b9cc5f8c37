package comet

import (
	"strings"
	"sync"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/internal/web/cookies"
	"github.com/halleycomet/halley/internal/web/origins"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// browser is the key by which held connects are limited: a cookie and an HTTP transport. A client
// without the cookie is never limited.
type browser struct {
	cookie string
	via    transport
}

// browsers counts the held connects of each browser. A browser opens few connections
// to a host (six, usually), and each tab that holds one takes it from all others; so
// beyond the limit a connect is answered at once, with the advice to poll.
type browsers struct {
	max int // fixed after construction; negative: no limit

	mu sync.Mutex
	// guarded by mu
	held map[browser]int
}

// add counts one more held connect. It returns false if the browser is at its limit.
func (b *browsers) add(id browser) bool {
	if id.cookie == "" || b.max < 0 {
		return true
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.held[id] >= b.max {
		return false
	}
	if b.held == nil {
		b.held = make(map[browser]int)
	}
	b.held[id]++
	return true
}

// remove takes back what add counted.
func (b *browsers) remove(id browser) {
	if id.cookie == "" || b.max < 0 {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.held[id]--
	if b.held[id] <= 0 {
		delete(b.held, id)
	}
}

// browserCookieOf is the value of the request's browser cookie, empty without one.
func (s *Server) browserCookieOf(ctx *fasthttp.RequestCtx) string {
	return string(cookies.First(s.cfg.Cookie.Name, cookieHeaders(ctx)...))
}

// cookieHeaders returns the Cookie headers as they were sent. A request that was copied from net/http lacks the cookies
// that fasthttp finds invalid, such as JSON.
func cookieHeaders(ctx *fasthttp.RequestCtx) [][]byte {
	if c := httpConnOf(ctx); c != nil {
		return [][]byte{[]byte(strings.Join(c.request.Header.Values(fasthttp.HeaderCookie), "; "))}
	}
	return ctx.Request.Header.PeekAll(fasthttp.HeaderCookie)
}

// browserOf returns the part of a cookie value that identifies the browser. That part stays the same
// when a balancer pins the browser to another comet.
func browserOf(cookie string) string {
	if _, random, ok := sticky.SplitCookie(cookie); ok {
		return random
	}
	return cookie
}

// setCookie sets a new cookie, unless the request carries one already: like CometD, a
// comet adopts any value.
func (s *Server) setCookie(ctx *fasthttp.RequestCtx, sent, newCookie string) {
	if sent != "" {
		return
	}
	cookie := &s.cfg.Cookie
	if origins.NeedsCrossSiteCookie(cookie, &ctx.Request.Header, isOverTLS(ctx)) {
		cookie = origins.CrossSiteCookie(*cookie)
	}
	ctx.Response.Header.Add(fasthttp.HeaderSetCookie, cookie.SetCookie(newCookie))
}

// isOverTLS reports whether the request has reached the comet over TLS, also if it was copied from net/http.
func isOverTLS(ctx *fasthttp.RequestCtx) bool {
	if c := httpConnOf(ctx); c != nil {
		return c.request.TLS != nil
	}
	return ctx.IsTLS()
}

// owner is the browser or WebSocket that sent a session's handshake. It is recorded only if the
// configuration requires more than a clientId to use a session.
type owner struct {
	browser string  // from the handshake's cookie, new or adopted; empty over WebSocket
	sock    *socket // the handshake's socket; nil over HTTP
}

// setOwner records who sent the handshake, if the configuration needs it.
func (s *session) setOwner(o owner) {
	if s.srv.cfg.TrustClientSession && !s.srv.cfg.RequireHandshakePerConnection {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.owner = &o
}

// findSession returns the session with this clientId, or nil if there is none that this connection may use.
// The clientId is enough unless the configuration is stricter. With TrustClientSession off, an HTTP
// request must carry the handshake's cookie. With RequireHandshakePerConnection on, a WebSocket must
// be the one that sent the handshake.
func (x *exchange) findSession(id string) *session {
	s := x.srv.sessions.find(id)
	if s == nil || s.peer {
		return s
	}
	if s.watcher && !x.caller.is(callerOperator) {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch cfg := &x.srv.cfg; {
	case x.sock == nil && !cfg.TrustClientSession && (s.owner == nil || s.owner.browser == "" || s.owner.browser != browserOf(x.cookie)),
		x.sock != nil && cfg.RequireHandshakePerConnection && (s.owner == nil || s.owner.sock != x.sock):
		return nil
	}
	return s
}
