// Package origins decides which web origins may use an endpoint, and writes the
// CORS headers that let their scripts read its answers. Comet and balancer share
// it, so that the balancer's own answers are readable exactly where a comet's are.
//
// An origin is what RFC 6454 calls its ASCII serialization: scheme://host, with
// :port where it is not the scheme's usual one, or the word null. Entries of a list are
//
//	https://a.example            this origin
//	https://a.example:8443       this origin
//	https://*.a.example          any host below a.example, at any depth, not a.example itself
//	file://                      app or local files, if their engine sends this origin
//	null                         pages without an origin
//	*                            every origin
//
// Current browsers send null for local files, but so does any page in a sandboxed frame, so listing null
// admits anyone. Some app engines (Cordova, older Android) send file:// for their pages; no website can.
//
// An empty list allows an origin only if its host and port match the Host header: pages of the endpoint's
// own site. The scheme is left out of that comparison, since TLS may have been terminated by a proxy. A
// request without an Origin header is allowed, unless it is JSONP, which [Policy.AllowsJSONP] judges.
//
// CometD's JavaScript client sends its requests with credentials, so an answer
// names the one origin that asked, never "*", and is marked as varying by it.
//
// A preflight allows the headers that Bayeux clients send, plus those in a configured list (see
// CheckHeaders), since tracing tools add their own headers to all of a page's requests.
//
// A page on another site needs cookies with particular attributes; see [NeedsCrossSiteCookie].
//
// A Policy is an immutable value: any goroutine may use it, without locks.
package origins
