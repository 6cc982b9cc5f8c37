package origins

import (
	"strings"

	"github.com/valyala/fasthttp"
)

// AllowsJSONP says whether a request of callback-polling may be served. A script tag sends no Origin, so
// the page is known only by its Referer, which must be of a listed origin or of the endpoint's own host. A
// page can withhold its Referer, but not Sec-Fetch-Site. Requests with neither come from programs, or from
// browsers that tell nothing, and are allowed. So is everything if the list is empty.
func (p Policy) AllowsJSONP(h *fasthttp.RequestHeader) bool {
	if !p.listed || p.any {
		return true
	}
	host := string(h.Host())
	if referer := h.Referer(); len(referer) > 0 {
		return p.allowsReferer(referer, host)
	}
	if origin := h.Peek(fasthttp.HeaderOrigin); len(origin) > 0 { // a script tag with the attribute crossorigin
		return p.Allows(string(origin), host)
	}
	switch string(h.Peek("Sec-Fetch-Site")) {
	case "", "same-origin", "none":
		return true
	}
	return p.null // "same-site" too: a sibling host is another origin
}

// AllowsJSONPCredentials says whether a request of callback-polling may act for the user whose credentials a proxy has
// added. Its Referer must be of a listed origin or of the endpoint's own host, also if the list is empty. With * or null,
// this adds nothing to [Policy.AllowsJSONP]: all pages can then do the same over the other transports.
func (p Policy) AllowsJSONPCredentials(h *fasthttp.RequestHeader) bool {
	return p.allowsReferer(h.Referer(), string(h.Host()))
}

// allowsReferer says whether a Referer is of a listed origin or of the endpoint's own host.
func (p Policy) allowsReferer(referer []byte, host string) bool {
	page := OfURL(string(referer))
	return p.Allows(page, host) || Policy{}.Allows(page, host)
}

// OfURL returns the origin of a URL such as a Referer: all before its path, or "null" if it has no scheme.
func OfURL(url string) string {
	scheme, rest, found := strings.Cut(url, "://")
	if !found {
		return "null"
	}
	if end := strings.IndexAny(rest, "/?#"); end >= 0 {
		rest = rest[:end]
	}
	return scheme + "://" + rest
}
