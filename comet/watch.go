package comet

import (
	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/web/endpoint"
)

// A watcher is the session of an operator who has the API token, as `comet sub --api` opens it. It may subscribe to any
// broadcast channel or pattern, and do nothing else. The application does not see it: no policy, extension or listener is
// called for it, so it has no user and is absent from presence. Each of its requests must carry the token, so its
// clientId alone is worthless. Otherwise it is an ordinary session, and so needs no transport, routing or resuming of its own.

// isClient reports whether the session belongs to the application, which is true of all but other comets and watchers.
func (s *session) isClient() bool { return !s.peer && !s.watcher }

// denyWatch replies to the handshake of a watcher that lacks the API token.
func (x *exchange) denyWatch(reply bayeux.Reply) bayeux.Reply {
	x.srv.watchWarnings.Log(x.srv.log, zap.WarnLevel, "watch refused: it needs the API token, and must not come from a web page",
		zap.Stringer("remote", x.remote))
	return x.srv.denyHandshake(reply, refusedPolicy, noReconnectAdvice()).Fail(bayeux.Denied(bayeux.OperationHandshake, endpoint.WatchDenied))
}

// reasonReadOnly is in the error of anything else that a watcher tries.
const reasonReadOnly bayeux.Reason = "read_only"

// isAllowedToWatchers reports whether a watcher may send a message on this channel, besides its connects.
func isAllowedToWatchers(channel string) bool {
	return channel == bayeux.MetaSubscribe || channel == bayeux.MetaUnsubscribe || channel == bayeux.MetaDisconnect
}

// logWatch records what an operator watches. It has no rate limit, since only the token's holders can cause it.
func (s *session) logWatch(event string, fields ...zap.Field) {
	s.srv.log.Info(event, append(fields, zap.String("session", shortID(s.id)), zap.Stringer("client", s.asPublic().ClientAddr()))...)
}
