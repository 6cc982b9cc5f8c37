package comet

import (
	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
)

// SecurityPolicy decides what sessions may do, like CometD's SecurityPolicy. The methods are called
// in the goroutine that handles the client's request, without any lock. They may call everything in
// this package, and may take their time, since they delay only that client. A panic denies the
// operation with 500::internal_error.
//
// Embed [DefaultPolicy] to implement only some methods. The policy is not asked about what is
// forbidden to all clients (meta channels and those of the cloud), about other comets, or about
// what the program itself publishes or delivers. It is asked about local sessions.
type SecurityPolicy interface {
	// CanHandshake decides on a new session, which nobody else can see yet. m is the handshake;
	// m.ExtField and m.Header return what the client sent to authenticate itself. Use
	// s.SetAttribute to keep what you learn from it. A denied handshake is answered with
	// 403::handshake_denied or 403:reason:handshake_denied.
	CanHandshake(s *Session, m *Message) Decision
	// CanCreate decides on a subscribe or publish to a channel that does not exist. A channel exists if it has
	// subscribers at this comet, or if the program has registered or set anything on it. CanSubscribe or CanPublish is
	// called afterwards.
	CanCreate(s *Session, channel string, m *Message) Decision
	// CanSubscribe decides on each channel or pattern of a subscribe.
	CanSubscribe(s *Session, channel string, m *Message) Decision
	// CanPublish decides on each message to a broadcast or service channel.
	CanPublish(s *Session, channel string, m *Message) Decision
}

// Decision is the result of a [SecurityPolicy] method; see [Allow] and [Deny]. The zero value
// denies.
type Decision struct {
	Allowed bool

	// Reason says why the operation was denied. It becomes the middle part of the error, as in
	// 403:reason:publish_denied. Colons in it become spaces. Empty means denied_by_security_policy or, for a handshake,
	// no reason.
	Reason string

	// Ext is an object whose members go into the ext of the reply to a handshake,
	// allowed or not.
	Ext bayeux.RawJSON

	// Advice is sent with the denial of a handshake. Nil means reconnect none, so that the client
	// does not try again, as in CometD.
	Advice *bayeux.Advice

	// NewConnection turns the denial of a handshake into a request to repeat it at once, with the client's current
	// headers and cookies; see [Message.HeadersSent]. A WebSocket is closed for that. It does not count as a refusal.
	NewConnection bool
}

// Allow returns a decision that allows the operation.
func Allow() Decision { return Decision{Allowed: true} }

// Deny returns a decision that denies the operation. The reason may be empty.
func Deny(reason string) Decision { return Decision{Reason: reason} }

// DefaultPolicy allows everything, like CometD's default.
type DefaultPolicy struct{}

// CanHandshake implements [SecurityPolicy].
func (DefaultPolicy) CanHandshake(*Session, *Message) Decision { return Allow() }

// CanCreate implements [SecurityPolicy].
func (DefaultPolicy) CanCreate(*Session, string, *Message) Decision { return Allow() }

// CanSubscribe implements [SecurityPolicy].
func (DefaultPolicy) CanSubscribe(*Session, string, *Message) Decision { return Allow() }

// CanPublish implements [SecurityPolicy].
func (DefaultPolicy) CanPublish(*Session, string, *Message) Decision { return Allow() }

// SetPolicy sets the security policy. Without one, everything is allowed. Call it before Run and
// before the first request.
func (s *Server) SetPolicy(p SecurityPolicy) { s.policy = p }

// admits asks the policy about a handshake.
func (x *exchange) admits(m *Message, session *session, reply bayeux.Reply) (bayeux.Reply, bool) {
	s := x.srv
	decision, ok := s.decide(func() Decision { return s.policy.CanHandshake(session.handle(), m) })
	if decision.Ext != "" {
		decision.Ext.Members(reply.SetExt)
	}
	if decision.Allowed {
		return reply, true
	}
	if decision.NewConnection {
		return x.repeatHandshake(m, reply), false
	}
	s.refused(RefusedPolicy, zap.String("text", decision.Reason))
	switch {
	case !ok:
		reply = reply.Fail(bayeux.ErrorInternal)
	case decision.Reason != "":
		reply = reply.Fail(bayeux.Denied(bayeux.OperationHandshake, bayeux.Reason(decision.Reason)))
	default:
		reply = reply.Fail(bayeux.ErrorHandshakeDenied)
	}
	if reply.Advice = decision.Advice; reply.Advice == nil {
		reply.Advice = denied()
	}
	return reply, false
}

// repeatHandshake has the client send its handshake again, in a new request or on a new WebSocket.
func (x *exchange) repeatHandshake(m *Message, reply bayeux.Reply) bayeux.Reply {
	if x.sock != nil {
		x.sock.askForNewConnection()
		return reply // which is not sent any more
	}
	reply = reply.Fail(bayeux.ErrorHandshakeDenied)
	reply.Advice = x.srv.rehandshake()
	if bayeux.IsFaye(m.Message) {
		reply.Advice.Reconnect = bayeux.ReconnectRetry // or it would lose its first subscription
	}
	return reply
}

// decide asks for a decision; ok is false when that panicked.
func (s *Server) decide(ask func() Decision) (d Decision, ok bool) {
	ok = s.callSafely("the security policy", func() { d = ask() })
	if !ok {
		d = Decision{}
	}
	return d, ok
}

// operation is what authorizers and the policy decide on.
type operation struct {
	op      Operation
	channel string
	onError bayeux.Operation // the operation's name in errors
}

// permits asks the policy, and then the authorizers. The error is empty if the operation is allowed.
func (s *Server) permits(session *session, m *Message, o operation) bayeux.Error {
	if s.policy != nil {
		decision, ok := s.decide(func() Decision {
			switch o.op {
			case OperationCreate:
				return s.policy.CanCreate(session.handle(), o.channel, m)
			case OperationSubscribe:
				return s.policy.CanSubscribe(session.handle(), o.channel, m)
			}
			return s.policy.CanPublish(session.handle(), o.channel, m)
		})
		switch {
		case !ok:
			return bayeux.ErrorInternal
		case !decision.Allowed && decision.Reason == "":
			return bayeux.Denied(o.onError, bayeux.ReasonPolicy)
		case !decision.Allowed:
			return bayeux.Denied(o.onError, bayeux.Reason(decision.Reason))
		}
	}
	return s.authorized(session, m, o)
}

// hasRules reports whether there is a policy or any authorizer.
func (s *Server) hasRules() bool { return s.policy != nil || s.registered.authorizers.Load() > 0 }

// authorize checks a subscribe or publish. If the channel does not exist, it first checks that the
// session may create it.
func (x *exchange) authorize(in *bayeux.Message, o operation, creation bayeux.Operation) bayeux.Error {
	s := x.srv
	if x.session.peer || !s.hasRules() {
		return ""
	}
	m := x.messageFor(in)
	if !s.exists(o.channel) {
		if bad := s.permits(x.session, m, operation{OperationCreate, o.channel, creation}); bad != "" {
			return bad
		}
	}
	bad := s.permits(x.session, m, o)
	if bad == "" && (x.session.handle().State() == StateExpired || x.session.endedByServer()) {
		return bayeux.ErrorSessionUnknown // as by a logout, while the policy took its time
	}
	return bad
}

// callSafely runs a callback and returns false if it panicked. The panic is only logged; the caller
// decides how to answer.
func (s *Server) callSafely(what string, callback func()) (ok bool) {
	defer func() {
		if fault := recover(); fault != nil {
			ok = false
			s.log.Error("panic in "+what, zap.Any("panic", fault), zap.Stack("stack"))
		}
	}()
	callback()
	return true
}
