package headers

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"net/textproto"

	"github.com/halleycomet/halley/internal/web/framing"
	"github.com/valyala/fasthttp"
)

// maxRequestID is the length of the longest id that is taken from a proxy.
const maxRequestID = 64

// RequestID is the id of a request; the zero value is none.
type RequestID struct {
	text [maxRequestID]byte
	n    uint8
}

// Bytes returns the id as it stands in the header. It is empty when there is none.
func (id *RequestID) Bytes() []byte { return id.text[:id.n] }

// assign takes the id that a trusted proxy has given the request, if it is well-formed, or 128 random bits.
func (id *RequestID) assign(h *fasthttp.RequestHeader, name string, trusted bool) {
	if trusted {
		if given := h.Peek(name); isRequestID(given) {
			id.n = uint8(copy(id.text[:], given))
			return
		}
	}
	id.n = uint8(len(appendRandom(appendRandom(id.text[:0]))))
}

// isRequestID reports whether an id is safe to put in a log and in a header.
func isRequestID(v []byte) bool {
	return len(v) > 0 && len(v) <= maxRequestID &&
		len(bytes.Trim(v, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._~+/=:@")) == 0
}

// CheckIDHeader says what is wrong with a name for the header of request ids.
func CheckIDHeader(name string) error {
	switch name := textproto.CanonicalMIMEHeaderKey(name); {
	case name == "":
		return nil
	case !framing.IsToken([]byte(name)):
		return errors.New("is not a valid header name")
	case isReservedHeader(name) || describesClient([]byte(name)):
		return errors.New("is already used for something else")
	}
	return nil
}

// appendRandom appends 64 random bits in hexadecimal digits, not all zero, and then the given bytes. They need not
// be hard to guess.
func appendRandom(dst []byte, then ...byte) []byte {
	const digits = "0123456789abcdef"
	n := rand.Uint64()
	for n == 0 {
		n = rand.Uint64()
	}
	for range 16 {
		dst = append(dst, digits[n&15])
		n >>= 4
	}
	return append(dst, then...)
}
