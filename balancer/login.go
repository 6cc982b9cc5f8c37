package balancer

import (
	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/headers"
	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/web/sticky"
	"github.com/valyala/fasthttp"
)

// This file reads and sets the server cookie, which pins a browser to the server that has its login. Package fleet
// routes by it.

// serverCookieOf derives the server cookie from the browser cookie. It is for all paths. Balancers that share a host and
// keep their browser cookies apart by name keep these apart, too.
func serverCookieOf(browser bayeux.Cookie) bayeux.Cookie {
	server := browser
	server.Name, server.Path = "HALLEY_SERVER", "/"
	if browser.Name != bayeux.DefaultCookie().Name {
		server.Name = browser.Name + "_SERVER"
	}
	return server
}

// readLogin reads the cookies that lead to the user's login.
func (rq *request) readLogin(h *fasthttp.RequestHeader) {
	cookies := h.PeekAll(fasthttp.HeaderCookie)
	rq.HasCookies = headers.HasOtherCookie(cookies, rq.conf.Cookie.Name)
	if !rq.HasCookies {
		return
	}
	rq.Pin, _ = headers.ReadCookie(cookies, rq.conf.serverCookie.Name)
	if name := rq.conf.Routing.RouteCookie; name != "" {
		rq.Route, _ = headers.ReadCookie(cookies, name)
	}
}

// pinTo returns the value of the Set-Cookie header that pins the browser to a server.
func (rq *request) pinTo(server *fleet.Comet) string {
	return rq.conf.serverCookie.SetCookie(sticky.NewCookie(server.NameTag))
}

// needsPin reports whether the answer in rq.ctx should pin its browser. One that sets a cookie may be a login, and does.
// Any other must not replace a pin that is still of use: one to a server that may return, or one that the browser has
// withheld. At a stand-in, a form that was accepted may be a login that has kept its cookie.
func (rq *request) needsPin(d fleet.Decision, setsCookie bool) bool {
	switch h := &rq.ctx.Request.Header; {
	case d.Home == nil:
		return false
	case setsCookie:
		return true
	case headers.IsCrossSite(h), rq.Kind == fleet.KindPage && rq.ctx.Response.StatusCode() >= fasthttp.StatusBadRequest:
		return false
	case d.StandIn:
		return rq.Kind == fleet.KindPage && h.IsPost()
	}
	return rq.HasCookies || rq.Browser
}

// setPin adds the server cookie to the answer in rq.ctx, if it is needed and no shared cache will hand it to others. For
// that, a dynamic answer is made private. A static file is left alone.
func (b *Balancer) setPin(rq *request, d fleet.Decision) {
	if d.Home == nil {
		return
	}
	h := &rq.ctx.Response.Header
	setsCookie := headers.SetsCookie(h, rq.conf.Cookie.Name)
	if !rq.needsPin(d, setsCookie) {
		return
	}
	if (rq.ctx.IsGet() || rq.ctx.IsHead()) && !headers.IsPrivate(h) {
		dynamic := !headers.InvitesCaching(h) && (setsCookie || rq.Browser || rq.Kind == fleet.KindBayeux)
		if !dynamic && !(setsCookie && rq.Browser) {
			return
		}
		headers.MakePrivate(h)
	}
	h.Add(fasthttp.HeaderSetCookie, rq.pinTo(d.Home))
	// In a rolling upgrade, earlier balancers find the login by the browser cookie. Beside comets without pages, that
	// cookie would keep all sessions away from them.
	if d.Reason == ReasonPageNoKey && rq.Cookie == "" && b.fleet.Snapshot().AllHavePages() {
		h.Add(fasthttp.HeaderSetCookie, rq.conf.Cookie.SetCookie(sticky.NewCookie(d.Home.NameTag)))
	}
}
