// Package framing keeps the HTTP servers of the balancer and of comets agreed on where a
// request ends.
//
// A proxy sends the requests of many clients over one connection. If the server behind it disagrees about
// where a request ends, the answer to the leftover bytes goes to the next client. So both sides are built
// on the same options ([NewServer]), and refuse the same requests: those that parsers are known to read in
// several ways ([Inspect]).
//
// It owns no goroutine and no lock.
package framing

import (
	"bytes"

	"github.com/valyala/fasthttp"
)

const (
	// MaxHead is the longest head of a request that comes from a client: cookies of several
	// applications on one host add up.
	MaxHead = 16 << 10
	// MaxProxiedHead has room for what proxies add to such a head, so that a comet takes
	// whatever the balancer in front of it took.
	MaxProxiedHead = MaxHead + 2<<10
)

// NewServer is an HTTP server with the options that the balancer and comets share, for heads
// of that length. It has no handler and no timeouts yet.
func NewServer(maxHead int) *fasthttp.Server {
	return &fasthttp.Server{
		ReadBufferSize: maxHead,
		// Otherwise fasthttp reads a form only up to its last boundary, and treats the rest of the body as
		// the next request.
		DisablePreParseMultipartForm: true,
		// Closing a WebSocket must close its connection at once.
		KeepHijackedConns:     true,
		CloseOnShutdown:       true,
		NoDefaultServerHeader: true,
		SecureErrorLogMessage: true,
		HeaderReceived: func(h *fasthttp.RequestHeader) fasthttp.RequestConfig {
			CloseIfAmbiguous(h)
			return fasthttp.RequestConfig{}
		},
	}
}

// CloseIfAmbiguous marks a request as the last on its connection if its framing is ambiguous.
// This applies whichever handler answers it.
func CloseIfAmbiguous(h *fasthttp.RequestHeader) {
	if Inspect(h.RawHeaders()).Ambiguity != "" {
		h.SetConnectionClose()
	}
}

// Head is what the header lines of a request say of its framing.
type Head struct {
	// Ambiguity is a one-line message for the client about what other parsers may read differently. It is empty
	// if the framing is unambiguous.
	Ambiguity string
	// Chunked: the body comes in chunks.
	Chunked bool
}

// Inspect inspects raw header lines. It sets Ambiguity for line endings other than CR LF, folded lines (RFC 9112,
// 5.2, lets a server refuse them), names that are not tokens, multiple framing headers, and any framing
// other than a length or chunks (RFC 9112, 6.1).
func Inspect(raw []byte) (head Head) {
	framings := 0
	for len(raw) > 0 {
		line, rest, _ := bytes.Cut(raw, []byte{'\n'})
		raw = rest
		if len(line) == 0 || line[len(line)-1] != '\r' {
			return Head{Ambiguity: "header lines must end in CR LF\n"}
		}
		line = line[:len(line)-1]
		if len(line) == 0 {
			break
		}
		if line[0] == ' ' || line[0] == '\t' {
			return Head{Ambiguity: "folded headers are not supported\n"}
		}
		name, value, found := bytes.Cut(line, []byte{':'})
		if !found || !IsToken(name) {
			return Head{Ambiguity: "invalid header name\n"}
		}
		switch len(name) { // the length rules out most names
		case len(fasthttp.HeaderContentLength):
			if bytes.EqualFold(name, []byte(fasthttp.HeaderContentLength)) {
				framings++
			}
		case len(fasthttp.HeaderTransferEncoding):
			if !bytes.EqualFold(name, []byte(fasthttp.HeaderTransferEncoding)) {
				break
			}
			framings++
			head.Chunked = true
			if !bytes.EqualFold(bytes.Trim(value, " \t"), []byte("chunked")) {
				return Head{Ambiguity: "the only supported Transfer-Encoding is chunked\n"}
			}
		}
	}
	if framings > 1 {
		return Head{Ambiguity: "the request must have only one Content-Length or Transfer-Encoding\n"}
	}
	return head
}

// HasTrailers reports whether trailers followed a chunked body that has been read. Parsers disagree on
// where trailers end: fasthttp accepts trailer lines that end in a bare LF.
func HasTrailers(h *fasthttp.RequestHeader) bool { return len(h.TrailerHeader()) > len("\r\n") }

// IsForm tells whether a request has a form that fasthttp, without [NewServer]'s options, reads
// up to its last boundary only.
func IsForm(h *fasthttp.RequestHeader) bool { return len(h.MultipartFormBoundary()) > 0 }

// IsToken reports whether a header name is a valid token (RFC 9110, 5.6.2). fasthttp lets names with spaces
// in them pass.
func IsToken(name []byte) bool {
	for _, c := range name {
		if !tokenChars[c] {
			return false
		}
	}
	return len(name) > 0
}

// tokenChars are the characters of which tokens are made.
var tokenChars = func() (is [256]bool) {
	for c := '!'; c < 0x7f; c++ {
		is[c] = !bytes.ContainsRune([]byte(`"(),/:;<=>?@[\]{}`), c)
	}
	return is
}()
