package comet

import (
	"net"
	"slices"
	"time"

	"github.com/valyala/fasthttp"
	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/net/wsframe"
)

// inOwnServer is the key of a user value that marks requests to a server made by FasthttpServer.
type inOwnServer struct{}

// ownHandler is the handler of such a server.
func (s *Server) ownHandler(ctx *fasthttp.RequestCtx) {
	ctx.SetUserValue(inOwnServer{}, true)
	s.Handler(ctx)
}

// ownsConn reports whether the comet is responsible for closing a hijacked connection. A fasthttp server
// with other settings closes it when the hijack handler returns.
func (s *Server) ownsConn(ctx *fasthttp.RequestCtx) bool {
	return ctx.UserValue(inOwnServer{}) != nil || httpConnOf(ctx) != nil
}

// serveSocket serves an upgraded connection as a socket. It returns at once if ownsConn is set, and
// otherwise blocks until the socket has closed.
func (s *Server) serveSocket(conn net.Conn, deflate, mayBePeer, ownsConn bool, from *requestInfo, forwarded *forwardedAddr) {
	first := buffered(conn, conn.SetReadDeadline)
	for {
		wrapped, ok := conn.(interface{ UnsafeConn() net.Conn })
		if !ok {
			break
		}
		conn = wrapped.UnsafeConn()
	}
	k := newSocket(s, conn, deflate, mayBePeer)
	k.request, k.forwarded = from, forwarded
	if !s.sessions.addSocket(k) {
		conn.SetWriteDeadline(time.Now().Add(closeGrace))
		_, _ = conn.Write(wsframe.CloseFrameWithReason(wsframe.GoingAway, "leaving"))
		conn.Close()
		return
	}
	var done chan struct{}
	if !ownsConn {
		done = make(chan struct{})
		k.done = done
	}
	k.reading = true
	k.begin(first)
	if done != nil {
		<-done
	}
}

// receive handles the text of one message.
func (s *Server) receive(k *socket, text []byte) {
	messages, err := bayeux.Parse(text)
	if err != nil {
		s.refuseFrame(k, refusalOf(err), wsframe.InvalidPayload, "not a list of messages")
		return
	}
	s.frame(messages, k, k.mayBePeer)
}

// frame handles the messages of one frame. The socket is bound to the first message's session, even if
// it served another before: a clientId may be used on any socket. (CometD keeps a socket with its
// first session, and answers 402 to others while that session lives.)
func (s *Server) frame(messages []bayeux.Message, k *socket, mayBePeer bool) {
	defer func() {
		if fault := recover(); fault != nil {
			s.log.Error("panic in a WebSocket", zap.Any("panic", fault), zap.Stack("stack"))
			s.refuseFrame(k, RefusedPanic, wsframe.InternalError, "internal error")
		}
	}()
	if !alone(messages) {
		s.refuseFrame(k, RefusedAlone, wsframe.PolicyViolation, "a handshake must be alone")
		return
	}
	x := &exchange{
		srv: s, transport: webSocket, mayBePeer: mayBePeer, sock: k, alone: len(messages) == 1,
		remote: k.conn.RemoteAddr(), conn: k.conn, request: k.request, replies: make([]bayeux.Reply, 0, len(messages)),
	}
	if k.forwarded != nil {
		x.remote = k.forwarded
	} else if k.request != nil {
		x.remote = k.request.remote // as middleware has set it
	}
	if len(messages) > 0 && messages[0].Channel != bayeux.MetaHandshake {
		x.session = x.find(messages[0].ClientID)
	}
	if x.session != nil {
		k.serve(x.session, messages)
	}
	x.handle(messages)
	if k.used && len(x.replies) == 1 && refusesForGood(&x.replies[0]) {
		// The token of the upgrade may have expired. On a new socket the client sends a fresh one, or is refused for good.
		k.askForNewConnection()
		return
	}
	// A client that is told to try again stays on its socket, too, for as long as it takes.
	k.used = k.used || x.session != nil || len(x.replies) == 1 && x.replies[0].Advice != nil && !refusesForGood(&x.replies[0])
	k.in.Limit = s.frameLimit(x.session)
	switch {
	case len(x.withHandshake) > 0 && len(x.replies) > 0: // an extension may have suppressed the reply
		x.session.sendHandshakeReply(k, x.replies[0], x.withHandshake)
	case len(x.replies) > 0 || len(messages) == 0:
		k.reply(x.replies...)
	}
	for _, c := range x.connects {
		s.holdOnSocket(x, c)
	}
	for _, f := range x.afterReply {
		f()
	}
}

// serve binds k to the session of messages. Only a connect takes k from a session that has a connect held there:
// Faye's client repeats unanswered messages of its old session on the socket of its new one.
func (k *socket) serve(session *session, messages []bayeux.Message) {
	switch old := k.attached(); {
	case old == session:
		return
	case old == nil:
	case old.holdsConnectOn(k) && !slices.ContainsFunc(messages, func(m bayeux.Message) bool { return m.Channel == bayeux.MetaConnect }):
		return
	default:
		old.giveUp(k)
	}
	session.bind(k)
}

// refusesForGood reports whether reply denies a handshake and advises the client not to try again.
func refusesForGood(reply *bayeux.Reply) bool {
	return reply.Channel == bayeux.MetaHandshake && !reply.Successful && reply.Advice != nil && reply.Advice.Reconnect == bayeux.ReconnectNone
}

// holdOnSocket holds a connect as a heartbeat: messages are pushed meanwhile, and
// it is answered when its time is over.
func (s *Server) holdOnSocket(x *exchange, c connect) {
	if c.reply.Error != "" {
		if reply, ok := s.outgoingReply(c.message, x.session, c.reply); ok {
			x.sock.reply(reply)
		}
		return
	}
	if c.holdFor > 0 {
		h := &heldConnect{connect: c, sock: x.sock}
		if x.session.holdConnect(h, c.holdFor) || h.replaced {
			return
		}
	}
	x.session.answerSocket(x.sock, c)
}

// refuseFrame counts a refused frame and closes the socket.
func (s *Server) refuseFrame(k *socket, why Refusal, code wsframe.Code, text string) {
	s.refused(why, zap.Stringer("remote", k.conn.RemoteAddr()))
	k.close(code, text)
}
