package balancer

import "github.com/valyala/fasthttp"

// http2Preface begins a connection of HTTP/2 (RFC 9113, 3.4).
const http2Preface = "PRI * HTTP/2.0"

// prefaceMatcher finds out whether a request begins with http2Preface. fasthttp refuses that for its target, and reports
// neither method nor version.
type prefaceMatcher struct {
	matched uint8
	differs bool
}

// feed takes the next bytes of the request.
func (m *prefaceMatcher) feed(p []byte) {
	if m.differs {
		return
	}
	rest := http2Preface[m.matched:]
	n := min(len(p), len(rest))
	if m.differs = string(p[:n]) != rest[:n]; !m.differs {
		m.matched += uint8(n)
	}
}

// answerPrefaceOrParseError is the frontend's ErrorHandler.
func (b *Balancer) answerPrefaceOrParseError(ctx *fasthttp.RequestCtx, err error) {
	if c := clientConnOf(ctx.Conn()); c != nil && int(c.preface.matched) == len(http2Preface) {
		b.refuseRequest(ctx, reasonVersion, fasthttp.StatusHTTPVersionNotSupported, "HTTP version not supported\n")
		return
	}
	b.answerParseError(ctx, err)
}
