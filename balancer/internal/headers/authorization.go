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
		value = bytes.TrimSpace(value)
		for _, scheme := range connectionSchemes {
			if len(value) >= len(scheme) && bytes.EqualFold(value[:len(scheme)], scheme) {
				return true
			}
		}
	}
	return false
}
