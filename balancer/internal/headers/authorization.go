package headers

import (
	"bytes"

	"github.com/valyala/fasthttp"
)

// connectionSchemes are the prefixes of the authentication schemes that hold for a whole connection. "Nego" covers
// Negotiate and Nego2.
var connectionSchemes = [...][]byte{[]byte("NTLM"), []byte("Nego"), []byte("Kerberos")}

// AuthenticatesConnection reports whether a request has credentials that a server may also apply to later requests on
// the same connection (RFC 4559, section 6).
func AuthenticatesConnection(h *fasthttp.RequestHeader) bool {
	for _, value := range h.PeekAll(fasthttp.HeaderAuthorization) {
		if hasConnectionScheme(value) {
			return true
		}
	}
	return false
}

func hasConnectionScheme(value []byte) bool {
	value = bytes.TrimSpace(value)
	for _, scheme := range connectionSchemes {
		if len(value) >= len(scheme) && bytes.EqualFold(value[:len(scheme)], scheme) {
			return true
		}
	}
	return false
}

// ContinuesAuthentication reports whether a response is a regular step of such a login: the first challenge, or one with a
// token. A challenge without a token in response to credentials rejects them.
func ContinuesAuthentication(request *fasthttp.RequestHeader, response *fasthttp.ResponseHeader) bool {
	if response.StatusCode() != fasthttp.StatusUnauthorized {
		return false
	}
	for name, value := range response.All() {
		scheme, _, hasToken := bytes.Cut(bytes.TrimSpace(value), []byte{' '})
		isChallenge := bytes.EqualFold(name, []byte(fasthttp.HeaderWWWAuthenticate))
		if isChallenge && hasConnectionScheme(scheme) && (hasToken || !AuthenticatesConnection(request)) {
			return true
		}
	}
	return false
}
