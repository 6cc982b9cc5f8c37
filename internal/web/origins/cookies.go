package origins

import (
	"strings"

	"github.com/valyala/fasthttp"
)

// AllowsCookies reports whether a request's cookies are safe from cross-site forgery. That needs an Origin, which a page can
// neither forge nor leave out of a POST or an upgrade, and a policy that does not admit every page. secure says that the
// request came over TLS.
func (p Policy) AllowsCookies(h *fasthttp.RequestHeader, secure bool) bool {
	origin := string(h.Peek(fasthttp.HeaderOrigin))
	if origin == "" || p.any || p.null || !p.Allows(origin, string(h.Host())) {
		return false
	}
	if p.listed {
		return true
	}
	// The same host is not yet the same origin: whoever is on a user's network can forge the site's http pages, and a
	// proxy may have replaced the Host.
	if proto := h.Peek("X-Forwarded-Proto"); len(proto) > 0 {
		secure = strings.HasPrefix(string(proto), "https") || strings.HasPrefix(string(proto), "wss")
	}
	site := string(h.Peek("Sec-Fetch-Site"))
	return (site == "" || site == "same-origin") && (!secure || strings.HasPrefix(origin, "https://"))
}
