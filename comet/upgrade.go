package comet

import (
	"bytes"
	"net"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/internal/net/wsframe"
)

// isUpgrade reports whether a request asks for a WebSocket.
func isUpgrade(h *fasthttp.RequestHeader) bool {
	return wsframe.HasToken(h.PeekAll(fasthttp.HeaderConnection), "upgrade") &&
		wsframe.HasToken(h.PeekAll(fasthttp.HeaderUpgrade), "websocket")
}

// upgrade makes a WebSocket of the request, on any path below Path. (CometD takes
// the exact path only; clients that append the message type would fail there.)
func (s *Server) upgrade(ctx *fasthttp.RequestCtx, mayBePeer bool) {
	refuse := func(text string) { s.refuse(ctx, RefusedTransport, fasthttp.StatusBadRequest, text) }
	from, to := &ctx.Request.Header, &ctx.Response.Header
	protocol := s.cfg.WebSocketProtocol
	key := from.Peek(wsframe.HeaderKey)
	to.DisableNormalizing()
	switch {
	case !offers(from, wsframe.HeaderVersion, wsframe.Version):
		to.Set(wsframe.HeaderVersion, wsframe.Version) // RFC 6455, 4.2.2: the client may try again with it
		refuse("the WebSocket version must be " + wsframe.Version)
		return
	case len(key) == 0:
		refuse("this is not a WebSocket handshake; it lacks " + wsframe.HeaderKey)
		return
	case protocol != "" && !offers(from, wsframe.HeaderProtocol, protocol):
		refuse("the WebSocket must offer the subprotocol " + protocol)
		return
	}

	extension := ""
	if s.cfg.WebSocketPermessageDeflate {
		extension = wsframe.AcceptDeflate(from.PeekAll(wsframe.HeaderExtensions))
	}
	ctx.SetStatusCode(fasthttp.StatusSwitchingProtocols)
	to.Set(fasthttp.HeaderUpgrade, "websocket")
	to.Set(fasthttp.HeaderConnection, "Upgrade")
	to.Set(wsframe.HeaderAccept, wsframe.AcceptKey(string(key)))
	if extension != "" {
		to.Set(wsframe.HeaderExtensions, extension)
	}
	if protocol != "" {
		to.Set(wsframe.HeaderProtocol, protocol)
	}
	request, forwarded, ownsConn := s.requestInfoOf(ctx), s.forwardedOf(ctx), s.ownsConn(ctx)
	serve := func(conn net.Conn) {
		s.serveSocket(conn, extension != "", mayBePeer, ownsConn, request, forwarded)
	}
	if c := httpConnOf(ctx); c != nil {
		c.upgraded = serve
		return
	}
	ctx.Hijack(serve)
}

// offers reports whether any occurrence of a comma-separated header contains value.
func offers(h *fasthttp.RequestHeader, header, value string) bool {
	for _, list := range h.PeekAll(header) {
		for offered := range bytes.SplitSeq(list, []byte{','}) {
			if string(bytes.TrimSpace(offered)) == value {
				return true
			}
		}
	}
	return false
}
