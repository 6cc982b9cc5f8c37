package balancer

import (
	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/headers"
)

// While a user's server is paused, the user's Bayeux session moves to a stand-in, and it may stay there afterwards. The
// stand-in does not know the login, so its framework may issue a new session cookie, which would log the user out. This file
// selects the cookies that are therefore removed from its responses.

// protectedCookies returns what selects the cookies that the response of a server must leave as they are, or nil if it may set any.
func (b *Balancer) protectedCookies(rq *request, from *fleet.Comet) func(name []byte) bool {
	if rq.HasCookies && !rq.IsForApplication() && b.fleet.HasLoginElsewhere(&rq.RoutingKeys, from) {
		return rq.carriesApplicationCookie
	}
	return nil
}

// carriesApplicationCookie reports whether the request has a cookie of that name which is not one of the balancer's.
func (rq *request) carriesApplicationCookie(name []byte) bool {
	isOurs := string(name) == rq.conf.Cookie.Name || string(name) == rq.conf.affinityCookie.Name
	return !isOurs && headers.HasCookie(rq.head.Header.PeekAll(fasthttp.HeaderCookie), name)
}
