package origins

import (
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/bayeux"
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
	site := string(h.Peek("Sec-Fetch-Site"))
	return (site == "" || site == "same-origin") && (!UsesHTTPS(h, secure) || strings.HasPrefix(origin, "https://"))
}

// UsesHTTPS reports whether the client uses HTTPS. It believes any proxy, because the result affects only that client's own cookies.
func UsesHTTPS(h *fasthttp.RequestHeader, overTLS bool) bool {
	if proto := h.Peek("X-Forwarded-Proto"); len(proto) > 0 {
		return strings.HasPrefix(string(proto), "https") || strings.HasPrefix(string(proto), "wss")
	}
	return overTLS
}

// IsCrossSite reports whether another site has caused the request, so that the browser may have withheld its cookies.
func IsCrossSite(h *fasthttp.RequestHeader) bool {
	return string(h.Peek("Sec-Fetch-Site")) == "cross-site"
}

// IsThirdParty reports whether the browser treats the request's cookies as a third party's. Sec-Fetch-Site does not show that for
// another site's iframe, because it compares the URL with the frame, and not with the top-level page. A top-level navigation is
// never a third party's.
func IsThirdParty(h *fasthttp.RequestHeader) bool {
	isFromForeignPage := IsCrossSite(h) && string(h.Peek("Sec-Fetch-Mode")) != "navigate"
	return isFromForeignPage || len(h.Peek("Sec-Fetch-Storage-Access")) > 0
}

// MayBeThirdParty reports whether a page's request does not name its site. Chromium's WebSocket upgrades are like that. Even
// an Origin of the same host proves nothing, because the page may be in another site's iframe.
func MayBeThirdParty(h *fasthttp.RequestHeader) bool {
	return len(h.Peek(fasthttp.HeaderOrigin)) > 0 && len(h.Peek("Sec-Fetch-Site")) == 0
}

// AllowsCrossSiteCookie reports whether the response may set c in the form of [CrossSiteCookie]. An operator's own SameSite
// always applies, and an operator's Secure says that clients use HTTPS.
func AllowsCrossSiteCookie(c *bayeux.Cookie, h *fasthttp.RequestHeader, overTLS bool) bool {
	return c.SameSite == "" && (c.Secure || UsesHTTPS(h, overTLS))
}

// NeedsCrossSiteCookie reports whether the response must set c in the form of [CrossSiteCookie], because the browser would
// drop it otherwise.
func NeedsCrossSiteCookie(c *bayeux.Cookie, h *fasthttp.RequestHeader, overTLS bool) bool {
	return IsThirdParty(h) && AllowsCrossSiteCookie(c, h, overTLS)
}

// CrossSiteCookie returns c with the attributes that browsers demand of a cookie for a page on another site.
func CrossSiteCookie(c bayeux.Cookie) *bayeux.Cookie {
	c.SameSite, c.Secure, c.Partitioned = "None", true, true
	return &c
}
