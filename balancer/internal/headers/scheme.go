package headers

import (
	"bytes"

	"github.com/valyala/fasthttp"
)

// ForwardedScheme returns the scheme that the client has used according to the proxies in front: "http", "https", or ""
// if they do not say. In a list the first entry counts, which is that of the proxy nearest to the client. The caller
// decides whether to trust them.
func ForwardedScheme(h *fasthttp.RequestHeader) string {
	if list := h.Peek(fasthttp.HeaderXForwardedProto); len(list) > 0 {
		first, _, _ := bytes.Cut(list, []byte{','})
		return schemeOf(first)
	}
	for _, rest := range h.PeekAll(fasthttp.HeaderForwarded) {
		for len(rest) > 0 {
			var pair []byte
			pair, rest = cutPair(rest)
			if name, value, _ := bytes.Cut(pair, []byte{'='}); equalsWord(name, "proto") {
				return schemeOf(bytes.Trim(value, "\" \t"))
			}
		}
	}
	return ""
}

// schemeOf counts the schemes of WebSocket as those of HTTP. Traefik writes them for upgrades.
func schemeOf(proto []byte) string {
	switch {
	case equalsWord(proto, "https"), equalsWord(proto, "wss"):
		return "https"
	case equalsWord(proto, "http"), equalsWord(proto, "ws"):
		return "http"
	}
	return ""
}

func equalsWord(text []byte, word string) bool {
	return bytes.EqualFold(bytes.TrimSpace(text), []byte(word))
}

// cutPair cuts a value of Forwarded (RFC 7239, 4) at the first comma or semicolon outside quotes.
func cutPair(value []byte) (pair, rest []byte) {
	quoted := false
	for i := 0; i < len(value); i++ {
		switch c := value[i]; {
		case c == '"':
			quoted = !quoted
		case c == '\\' && quoted:
			i++
		case (c == ',' || c == ';') && !quoted:
			return value[:i], value[i+1:]
		}
	}
	return value, nil
}

// appendProto appends the X-Forwarded-Proto for the comet. A trusted proxy's stays as it is, since servers differ in
// which entry of a list they believe; but few of them know ws and wss.
func (r *Request) appendProto(dst []byte, scheme string) []byte {
	if said := r.trustedHeaderOr(fasthttp.HeaderXForwardedProto, scheme); !equalsWord(said, "ws") && !equalsWord(said, "wss") {
		return append(dst, said...)
	}
	return append(dst, scheme...)
}
