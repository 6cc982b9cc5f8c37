package balancer

import (
	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/headers"
)

// While a user's server is paused, the user's Bayeux session moves to a stand-in, and it may stay there afterwards. The
// stand-in does not know the login, so its framework may issue a new session cookie, which would log the user out. This file
// removes such cookies from its responses.

// mustProtectLogin reports whether the response of a server must leave the request's application cookies as they are.
func (b *Balancer) mustProtectLogin(rq *request, from *fleet.Comet) bool {
	return rq.HasCookies && !rq.IsForApplication() && b.fleet.HasLoginElsewhere(&rq.RoutingKeys, from)
}

// carriesApplicationCookie reports whether the request has a cookie of that name which is not one of the balancer's.
func (rq *request) carriesApplicationCookie(name []byte) bool {
	isOurs := string(name) == rq.conf.Cookie.Name || string(name) == rq.conf.affinityCookie.Name
	return !isOurs && headers.HasCookie(rq.head.Header.PeekAll(fasthttp.HeaderCookie), name)
}

// protectLogin removes those cookies from the response in rq.ctx, if necessary.
func (b *Balancer) protectLogin(rq *request, from *fleet.Comet) {
	h := &rq.ctx.Response.Header
	if !headers.SetsCookie(h, rq.conf.Cookie.Name) || !b.mustProtectLogin(rq, from) {
		return
	}
	var replaced []string
	for name := range h.Cookies() {
		if rq.carriesApplicationCookie(name) {
			replaced = append(replaced, string(name))
		}
	}
	for _, name := range replaced {
		h.DelCookie(name)
	}
}

// protectLogin is the same for a whole response on the fast path, whose body has that many bytes.
func (c *fastConn) protectLogin(response []byte, bodyLen int) []byte {
	l := c.loop
	l.parseRequest(&l.rq, c.conf, c.peer, c.tls, c.request) // It has passed with the same settings.
	l.rq.readAffinityAndRoute(&l.header)
	if !l.b.mustProtectLogin(&l.rq, c.comet) {
		return response
	}
	head, body := response[:len(response)-bodyLen], response[len(response)-bodyLen:]
	return append(headers.WithoutSetCookies(head, l.rq.carriesApplicationCookie), body...)
}
