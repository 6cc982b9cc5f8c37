package headers

import (
	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/internal/web/framing"
)

// MayBeTrailer reports whether a field may be passed on behind a body. Those for framing, routing and authentication may not
// (RFC 9110, 6.5.1), and fasthttp has the list of them.
func MayBeTrailer(name []byte) bool {
	var h fasthttp.ResponseHeader
	return !framing.IsHopByHop(name) && h.AddTrailerBytes(name) == nil
}
