package balancer

import (
	"net"
	"time"

	"github.com/fasthttp/websocket"
	"github.com/halleycomet/halley/balancer/internal/headers"
	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/tunnel"
	"github.com/halleycomet/halley/internal/wsframe"
	"github.com/valyala/fasthttp"
	"go.uber.org/zap"
)

const (
	// firstFrame is how long to wait for the first message on a WebSocket that the balancer answers
	// itself.
	firstFrame = 5 * time.Second
	// maxOwnSockets limits the number of such WebSockets. Further ones are closed.
	maxOwnSockets = 20_000
)

// answerSocket answers an upgrade of the Bayeux path on the comet's behalf. It does not refuse with an
// HTTP status, because CometD's client would fall back to long-polling for good. Instead it accepts the
// WebSocket, answers the first message and closes with 1013. If comets are back by the time that message
// arrives, only a handshake is answered; the client resends anything else.
func (b *Balancer) answerSocket(ctx *fasthttp.RequestCtx, rq *request, o *outcome) {
	if o.parked {
		leaveParked(ctx)
		return
	}
	defer b.finishOwn(rq, o.why, byBalancer)
	if rq.waits.socket != nil {
		b.stays(ctx, rq.waits.socket, o.reply)
		return
	}
	headers.ResetResponse(ctx)
	headers.KeepNames(ctx, "Sec-WebSocket-Accept", "Sec-WebSocket-Version")
	if b.ownSockets.Add(1) > maxOwnSockets {
		b.ownSockets.Add(-1)
		ctx.HijackSetNoResponse(true)
		ctx.Hijack(func(conn net.Conn) { conn.Close() })
		return
	}
	maxBody := int64(b.conf().Limits.MaxBody)
	upgrader := websocket.FastHTTPUpgrader{
		ReadBufferSize: 1024, WriteBufferSize: 1024,
		// The answer reveals nothing, so any origin may read it.
		CheckOrigin: func(*fasthttp.RequestCtx) bool { return true },
		Error:       func(ctx *fasthttp.RequestCtx, status int, err error) { refuse(ctx, status, err.Error()+"\n") },
	}
	err := upgrader.Upgrade(ctx, func(conn *websocket.Conn) {
		defer b.ownSockets.Add(-1)
		defer conn.Close()
		conn.SetReadLimit(maxBody)
		conn.SetReadDeadline(time.Now().Add(firstFrame))
		conn.SetWriteDeadline(time.Now().Add(firstFrame))
		if _, frame, err := conn.ReadMessage(); err == nil {
			messages, err := bayeux.Parse(frame)
			if err == nil && (has(messages, bayeux.MetaHandshake) || b.fleet.Snapshot().Takers() == 0) {
				_ = conn.WriteMessage(websocket.TextMessage, repliesTo(messages, o.reply))
			}
		}
		// If the write fails, the client is gone.
		bye := websocket.FormatCloseMessage(int(wsframe.TryLater), "no comet is available")
		_ = conn.WriteControl(websocket.CloseMessage, bye, time.Now().Add(time.Second))
		// Read until the client's close frame. Closing with unread data would send a reset, which could
		// discard the frames just written.
		conn.SetReadDeadline(time.Now().Add(tunnel.Linger))
		for {
			if _, _, err := conn.NextReader(); err != nil {
				return
			}
		}
	})
	if err != nil {
		b.ownSockets.Add(-1)
		b.log.Debug("upgrade refused", zap.Error(err))
	}
}
