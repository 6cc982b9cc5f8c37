package headers

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net/netip"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/internal/web/framing"
)

// The headers by which proxies tell about a client, as settings name them.
const (
	ForwardFor       = "x-forwarded-for"
	ForwardProto     = "x-forwarded-proto"
	ForwardHost      = "x-forwarded-host"
	ForwardPort      = "x-forwarded-port"
	ForwardForwarded = "forwarded"
	ForwardRealIP    = "x-real-ip"
)

// ForwardSet is a set of these headers.
type ForwardSet uint8

const (
	xForwardedFor ForwardSet = 1 << iota
	xForwardedProto
	xForwardedHost
	xForwardedPort
	forwarded
	xRealIP
)

// ParseForward reads a list of them. The error names every unknown one.
func ParseForward(list []string) (set ForwardSet, err error) {
	known := map[string]ForwardSet{
		ForwardFor: xForwardedFor, ForwardProto: xForwardedProto, ForwardHost: xForwardedHost, ForwardPort: xForwardedPort, ForwardForwarded: forwarded,
		ForwardRealIP: xRealIP,
	}
	var errs []error
	for _, name := range list {
		bit, ok := known[name]
		if !ok {
			errs = append(errs, fmt.Errorf("%q is not one of x-forwarded-for, x-forwarded-proto, x-forwarded-host, x-forwarded-port, forwarded, x-real-ip", name))
		}
		set |= bit
	}
	return set, errors.Join(errs...)
}

// describesClient reports whether proxies use a header to tell about their client. From anyone but a trusted proxy
// such headers are dropped: the comet, or a library in it, would believe them.
func describesClient(name []byte) bool {
	switch string(name) {
	case "Forwarded", "X-Real-Ip":
		return true
	}
	return bytes.HasPrefix(name, []byte("X-Forwarded-"))
}

// UntrustedProxy returns the peer's address if the peer looks like a proxy of the operator's that is not trusted: it has a
// private address, and says that it forwards for somebody else.
func (r *Request) UntrustedProxy() (peer netip.Addr, ok bool) {
	if isPrivate := r.peer.IsPrivate() || r.peer.IsLoopback(); r.trusted || !isPrivate {
		return peer, false
	}
	for _, name := range [...]string{fasthttp.HeaderXForwardedFor, fasthttp.HeaderXForwardedProto, fasthttp.HeaderForwarded, "X-Real-Ip"} {
		if value := r.Header.Peek(name); len(value) > 0 && string(value) != r.peer.String() {
			return r.peer, true
		}
	}
	return peer, false
}

// appendForwardHeaders appends the headers that tell about the client. A list that a trusted proxy has begun gets one
// more element; any other value of such a proxy stays.
func appendForwardHeaders(dst []byte, r *Request, host []byte) []byte {
	scheme := "http"
	if r.https {
		scheme = "https"
	}
	public := scheme // as the client sees it
	if r.trusted {
		public = cmp.Or(ForwardedScheme(r.Header), scheme)
	}
	if r.Forward&xForwardedFor != 0 {
		dst = append(dst, "X-Forwarded-For: "...)
		dst = r.appendProxyChain(dst, fasthttp.HeaderXForwardedFor)
		dst = r.peer.AppendTo(dst)
		dst = append(dst, "\r\n"...)
	}
	if r.Forward&xForwardedProto != 0 {
		dst = append(dst, "X-Forwarded-Proto: "...)
		dst = r.appendProto(dst, public)
		dst = append(dst, "\r\n"...)
	}
	if r.Forward&xForwardedHost != 0 {
		said := r.trustedHeaderOr(fasthttp.HeaderXForwardedHost, "")
		if len(said) == 0 {
			said = host
		}
		if len(said) > 0 { // HTTP/1.0 may name none
			dst = append(dst, "X-Forwarded-Host: "...)
			dst = append(dst, said...)
			dst = append(dst, "\r\n"...)
		}
	}
	if r.Forward&xForwardedPort != 0 {
		dst = append(dst, "X-Forwarded-Port: "...)
		dst = append(dst, r.trustedHeaderOr("X-Forwarded-Port", publicPort(host, public == "https"))...)
		dst = append(dst, "\r\n"...)
	}
	if r.Forward&xRealIP != 0 {
		dst = append(r.Client.AppendTo(append(dst, "X-Real-IP: "...)), "\r\n"...)
	}
	if r.Forward&forwarded != 0 {
		dst = append(dst, "Forwarded: "...)
		dst = r.appendProxyChain(dst, fasthttp.HeaderForwarded)
		dst = appendForwardedElement(dst, r.peer, host, scheme)
		dst = append(dst, "\r\n"...)
	}
	return dst
}

// appendProxyChain appends the elements that trusted proxies have written into a list.
func (r *Request) appendProxyChain(dst []byte, name string) []byte {
	if !r.trusted {
		return dst
	}
	for _, v := range r.Header.PeekAll(name) {
		if len(v) > 0 {
			dst = append(dst, v...)
			dst = append(dst, ", "...)
		}
	}
	return dst
}

// trustedHeaderOr returns the value that a trusted proxy has given a header, else our own.
func (r *Request) trustedHeaderOr(name, own string) []byte {
	if r.trusted {
		if v := r.Header.Peek(name); len(v) > 0 {
			return v
		}
	}
	return []byte(own)
}

// publicPort returns the port that the client used, as far as the host tells.
func publicPort(host []byte, https bool) string {
	if colon := bytes.LastIndexByte(host, ':'); colon >= 0 {
		if port := host[colon+1:]; len(port) > 0 && len(port) <= 5 && len(bytes.Trim(port, "0123456789")) == 0 {
			return string(port)
		}
	}
	if https {
		return "443"
	}
	return "80"
}

// appendForwardedElement appends an element of the header Forwarded (RFC 7239, 4). An IPv6 address needs brackets and
// quotes (6), and a host that is no token needs quotes.
func appendForwardedElement(dst []byte, peer netip.Addr, host []byte, scheme string) []byte {
	dst = append(dst, "for="...)
	if peer.Is6() {
		dst = append(dst, `"[`...)
		dst = peer.AppendTo(dst)
		dst = append(dst, `]"`...)
	} else {
		dst = peer.AppendTo(dst)
	}
	if len(host) > 0 {
		dst = append(dst, ";host="...)
	}
	if len(host) == 0 || framing.IsToken(host) {
		dst = append(dst, host...)
	} else {
		dst = append(dst, '"')
		for _, c := range host {
			if c == '"' || c == '\\' {
				dst = append(dst, '\\')
			}
			dst = append(dst, c)
		}
		dst = append(dst, '"')
	}
	return append(append(dst, ";proto="...), scheme...)
}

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
