package comet

import (
	"bytes"
	"crypto/sha1" //nolint:gosec // RFC 6455 wants it, and nothing is kept secret by it
	"encoding/base64"
	"net"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/internal/wsframe"
)

// The names are written as RFC 6455 writes them, since some clients know no other spelling.
const (
	headerWebSocketAccept     = "Sec-WebSocket-Accept"
	headerWebSocketExtensions = "Sec-WebSocket-Extensions"
	headerWebSocketKey        = "Sec-WebSocket-Key"
	headerWebSocketProtocol   = "Sec-WebSocket-Protocol"
	headerWebSocketVersion    = "Sec-WebSocket-Version"

	webSocketVersion = "13"
)

// upgrade makes a WebSocket of the request, on any path below Path. (CometD takes
// the exact path only; clients that append the message type would fail there.)
func (s *Server) upgrade(ctx *fasthttp.RequestCtx, mayBePeer bool) {
	refuse := func(text string) { s.refuse(ctx, RefusedTransport, fasthttp.StatusBadRequest, text) }
	from, to := &ctx.Request.Header, &ctx.Response.Header
	protocol := s.cfg.WebSocketProtocol
	key := from.Peek(headerWebSocketKey)
	to.DisableNormalizing()
	switch {
	case !offers(from, headerWebSocketVersion, webSocketVersion):
		to.Set(headerWebSocketVersion, webSocketVersion) // RFC 6455, 4.2.2: the client may try again with it
		refuse("the WebSocket version must be " + webSocketVersion)
		return
	case len(key) == 0:
		refuse("this is not a WebSocket handshake; it lacks " + headerWebSocketKey)
		return
	case protocol != "" && !offers(from, headerWebSocketProtocol, protocol):
		refuse("the WebSocket must offer the subprotocol " + protocol)
		return
	}

	extension := ""
	if s.cfg.WebSocketPermessageDeflate {
		extension = wsframe.AcceptDeflate(from.PeekAll(headerWebSocketExtensions))
	}
	ctx.SetStatusCode(fasthttp.StatusSwitchingProtocols)
	to.Set(fasthttp.HeaderUpgrade, "websocket")
	to.Set(fasthttp.HeaderConnection, "Upgrade")
	to.Set(headerWebSocketAccept, acceptKey(key))
	if extension != "" {
		to.Set(headerWebSocketExtensions, extension)
	}
	if protocol != "" {
		to.Set(headerWebSocketProtocol, protocol)
	}
	request, ownsConn := s.requestInfoOf(ctx), s.ownsConn(ctx)
	ctx.Hijack(func(conn net.Conn) { s.serveSocket(conn, extension != "", mayBePeer, ownsConn, request) })
}

// acceptKey proves that the handshake was understood (RFC 6455, 4.2.2).
func acceptKey(key []byte) string {
	sum := sha1.Sum(append(bytes.Clone(key), "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"...)) //nolint:gosec // see above
	return base64.StdEncoding.EncodeToString(sum[:])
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
