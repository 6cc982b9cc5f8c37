// Package credential has what a comet and the package access tell each other about tokens: where a token does not count,
// and which fields of a publish must not reach other users.
//
// The package has no goroutines, no locks and no state.
package credential

// ForeignJSONP is the key of a value by which a comet marks a handshake that came over JSONP, from a page that is not known to
// be the site's own. No page can set a header there. So an Authorization header is the work of a proxy, which may have made
// it of a cookie that the browser sends for any page.
type ForeignJSONP struct{}
