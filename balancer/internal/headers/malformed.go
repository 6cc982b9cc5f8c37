package headers

import (
	"bytes"

	"github.com/halleycomet/halley/internal/web/framing"
	"github.com/valyala/fasthttp"
)

// Malformed returns a message for the client that says what is wrong with a request head, or "" if it is
// valid.
//
// fasthttp accepts some requests that other parsers refuse, or read differently. Those that pass here and in
// internal/web/framing are read alike by all. No request of a browser or a Bayeux client is refused.
func Malformed(h *fasthttp.RequestHeader) string {
	for _, c := range h.Method() {
		if 'a' <= c && c <= 'z' {
			return "the method must be in capitals\n"
		}
	}
	if odd := malformedTarget(h); odd != "" {
		return odd
	}
	if odd := framing.Inspect(h.RawHeaders()).Ambiguity; odd != "" {
		return odd
	}
	return tooManyHeaders(h)
}

// malformedTarget checks path and host.
func malformedTarget(h *fasthttp.RequestHeader) string {
	uri := h.RequestURI()
	switch {
	case len(uri) > 0 && uri[0] == '/':
	case string(uri) == "*":
		if !h.IsOptions() {
			return "only OPTIONS requests may have the target *\n"
		}
	default:
		// The absolute form, as it is sent to forward proxies.
		scheme, rest, found := bytes.Cut(uri, []byte("://"))
		isHTTP := bytes.EqualFold(scheme, []byte("http")) || bytes.EqualFold(scheme, []byte("https"))
		hasHost := len(rest) > 0 && bytes.IndexByte([]byte("/?#"), rest[0]) < 0
		if !found || !isHTTP || !hasHost {
			return "invalid request target\n"
		}
	}
	// No Host header has a user in front of the host (RFC 9110, 7.2), and in the absolute form parsers disagree
	// about which part is the host.
	if _, host := Target(h); bytes.IndexByte(host, '@') >= 0 {
		return "invalid host\n"
	}
	return ""
}

const (
	// maxHeaders is well above what browsers send, even through proxies.
	maxHeaders = 256
	// maxNominated is how many headers Connection may name. Every header of the request is compared with each of
	// them.
	maxNominated = 32
)

// tooManyHeaders checks the number of headers.
func tooManyHeaders(h *fasthttp.RequestHeader) string {
	if bytes.Count(h.RawHeaders(), []byte{'\n'})-1 > maxHeaders { // the last line is empty
		return "too many headers\n"
	}
	nominated := 0
	for _, list := range connectionOptions(h) {
		nominated += 1 + bytes.Count(list, []byte{','})
	}
	if nominated > maxNominated {
		return "too many headers listed in Connection\n"
	}
	return ""
}

// UnknownExpectation reports whether a request expects anything but 100-continue.
func UnknownExpectation(h *fasthttp.RequestHeader) bool {
	for _, e := range h.PeekAll(fasthttp.HeaderExpect) {
		if len(e) > 0 && !bytes.EqualFold(e, []byte("100-continue")) {
			return true
		}
	}
	return false
}
