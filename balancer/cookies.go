package balancer

import (
	"cmp"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/headers"
	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/web/sticky"
	"github.com/valyala/fasthttp"
)

// This file sets the two sticky cookies, by which package fleet routes. The browser cookie leads to the comet that has
// the session, and the affinity cookie, called the pin in the code, ties a browser to the server that has its login.

// setCookies adds the cookies that routing has decided on to the answer in rq.ctx.
func (b *Balancer) setCookies(rq *request, d fleet.Decision) {
	if d.SetCookie != "" {
		rq.ctx.Response.Header.Add(fasthttp.HeaderSetCookie, rq.conf.Cookie.SetCookie(d.SetCookie))
	}
	b.setPinCookie(rq, d)
}

// appendCookies is setCookies for the raw answer to an upgrade.
func (rq *request) appendCookies(answer []byte, d fleet.Decision) []byte {
	if d.SetCookie != "" {
		answer = headers.AppendLine(answer, fasthttp.HeaderSetCookie, []byte(rq.conf.Cookie.SetCookie(d.SetCookie)))
	}
	// The handshake is still to come, and may fail. The browser cookie leads to the same server without tying the browser to it.
	byBrowserCookie := rq.Kind == fleet.KindBayeux && rq.Pin == "" && rq.Route == "" && rq.conf.Cookie.Path == "/" &&
		namesSameServer(d.Pin, cmp.Or(d.SetCookie, rq.Cookie))
	if rq.needsPinCookie(d, false) && !byBrowserCookie {
		answer = headers.AppendLine(answer, fasthttp.HeaderSetCookie, []byte(rq.conf.pinCookie.SetCookie(d.Pin)))
	}
	return answer
}

func namesSameServer(cookie, other string) bool {
	tag, _, ok := sticky.SplitCookie(cookie)
	otherTag, _, _ := sticky.SplitCookie(other)
	return ok && tag == otherTag
}

// pinCookieOf derives the affinity cookie from the browser cookie. It is for all paths. Balancers that share a host and
// keep their browser cookies apart by name or path keep these apart, too.
func pinCookieOf(browser bayeux.Cookie) bayeux.Cookie {
	server := browser
	server.Name, server.Path = "HALLEY_SERVER", "/"
	if usual := bayeux.DefaultCookie(); browser.Name != usual.Name || browser.Path != usual.Path {
		server.Name += "_" + string(sticky.NameTag(browser.Name+browser.Path))
	}
	return server
}

// readPinAndRoute reads the cookies that lead to the user's login.
func (rq *request) readPinAndRoute(h *fasthttp.RequestHeader) {
	cookies := h.PeekAll(fasthttp.HeaderCookie)
	rq.HasCookies = headers.HasOtherCookie(cookies, rq.conf.Cookie.Name)
	if !rq.HasCookies {
		return
	}
	rq.Pin, _ = headers.ReadCookie(cookies, rq.conf.pinCookie.Name)
	if name := rq.conf.Routing.RouteCookie; name != "" {
		rq.Route, _ = headers.ReadCookie(cookies, name)
	}
}

// needsPinCookie reports whether the answer in rq.ctx should pin its browser. One that sets a cookie may be a login, and does.
// Any other must not replace a pin that is still of use: one to a server that may return, or one that the browser has
// withheld.
func (rq *request) needsPinCookie(d fleet.Decision, setsCookie bool) bool {
	switch h := &rq.ctx.Request.Header; {
	case d.Pin == "":
		return false
	case setsCookie:
		return true
	case d.PinOnLogin, headers.IsCrossSite(h), rq.Kind == fleet.KindPage && rq.ctx.Response.StatusCode() >= fasthttp.StatusBadRequest:
		return false
	}
	return rq.HasCookies || rq.Browser
}

// setPinCookie adds the affinity cookie to the answer in rq.ctx, if it is needed and no shared cache will hand it to others. For
// that, a dynamic answer is made private. A static file is left alone.
func (b *Balancer) setPinCookie(rq *request, d fleet.Decision) {
	if d.Pin == "" {
		return
	}
	h := &rq.ctx.Response.Header
	setsCookie := headers.SetsCookie(h, rq.conf.Cookie.Name)
	if setsCookie {
		b.warnAboutCookieScope(rq)
	}
	if !rq.needsPinCookie(d, setsCookie) {
		return
	}
	if (rq.ctx.IsGet() || rq.ctx.IsHead()) && !headers.IsPrivate(h) {
		dynamic := !headers.InvitesCaching(h) && (setsCookie || rq.Browser || rq.Kind == fleet.KindBayeux)
		mayBeLogin := setsCookie && rq.Browser
		if !dynamic && !mayBeLogin {
			return
		}
		headers.MakePrivate(h)
	}
	browserCookieLeadsHere := rq.Cookie == "" || d.Reason == ReasonPageCookie
	// Until a browser has a login, the browser cookie is enough, and cannot replace the pin that another tab has just got.
	// Balancers of earlier releases follow it, too. But it would keep all sessions from the comets without pages.
	byBrowserCookie := !rq.HasCookies && browserCookieLeadsHere && rq.conf.Cookie.Path == "/" && b.fleet.Snapshot().AllHavePages()
	if byBrowserCookie && rq.Cookie == "" {
		h.Add(fasthttp.HeaderSetCookie, rq.conf.Cookie.SetCookie(d.Pin))
	}
	if setsCookie || !byBrowserCookie {
		h.Add(fasthttp.HeaderSetCookie, rq.conf.pinCookie.SetCookie(d.Pin))
	}
}
