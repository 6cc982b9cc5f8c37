package comet

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/time/rate"

	"github.com/halleycomet/halley/bayeux"
)

// A session may send tokenBurst new tokens at once, and then tokenRate a second.
const tokenBurst, tokenRate = 5, 1

const metaToken = "/meta/token"

// TokenRenewer decides on the /meta/token m, with which a client replaces the credentials of its session. It is called like
// the methods of a [SecurityPolicy], for one message of a session at a time. If it denies, it must change nothing.
//
// After it has allowed, the policy and the authorizers are asked about each subscription again, with m as the message, and
// those that they deny end as in [Session.RemoveFrom]. channels is what they will be asked about, unless the client
// subscribes meanwhile, and they find prepared in [Message.Prepared].
type TokenRenewer func(s *Session, m *Message, channels []string) (prepared any, d Decision)

// SetTokenRenewer decides on new tokens in place of package access. Without either, sessions get 403:unsupported:token_denied.
// Call it after [Server.SetPolicy], and before the first request.
func (s *Server) SetTokenRenewer(f TokenRenewer) {
	s.policies.renewer = &f
	s.policy, s.renewToken = s.policies.combine()
}

// renewals bounds the work that a session causes with new tokens.
type renewals struct {
	busy    atomic.Bool
	once    sync.Once
	limiter *rate.Limiter // made once, by the first token
}

// begin reports whether a renewal may begin. If so, end must follow.
func (r *renewals) begin() bool {
	r.once.Do(func() { r.limiter = rate.NewLimiter(tokenRate, tokenBurst) })
	return r.limiter.Allow() && r.busy.CompareAndSwap(false, true)
}

func (r *renewals) end() { r.busy.Store(false) }

// handleToken handles /meta/token.
func (x *exchange) handleToken(in *bayeux.Message, reply bayeux.Reply) bayeux.Reply {
	s, session := x.srv, x.session
	if s.renewToken == nil || session.peer {
		return reply.Fail(bayeux.Denied(bayeux.OperationToken, "unsupported"))
	}
	renewals := &session.ensureExtras().renewals
	if !renewals.begin() {
		return reply.Fail(bayeux.ErrorTooMany)
	}
	defer renewals.end()
	m, channels := x.messageFor(in), session.asPublic().Subscriptions()
	for i, name := range channels {
		channels[i] = s.channels.judgedChannelOf(name)
	}
	slices.Sort(channels)
	decision, ok := s.callPolicy(func() (d Decision) {
		m.prepared, d = s.renewToken(session.asPublic(), m, slices.Compact(channels))
		return d
	})
	switch {
	case !ok:
		return reply.Fail(bayeux.ErrorInternal)
	case !decision.Allowed:
		return reply.Fail(bayeux.Denied(bayeux.OperationToken, cmp.Or(bayeux.Reason(decision.Reason), bayeux.ReasonPolicy)))
	}
	session.rejudgeSubscriptions(m)
	if !session.asPublic().State().isLive() { // as by a logout, while the policy took its time
		return reply.Fail(bayeux.ErrorSessionUnknown)
	}
	reply.SetExt(sessionExt, session.withIdentity("{}"))
	reply.Successful = true
	return reply
}

// rejudgeSubscriptions ends the subscriptions that the session would no longer be granted.
func (s *session) rejudgeSubscriptions(m *Message) {
	c := &s.srv.channels
	c.changing.outdatePermissions(s)
	for _, name := range c.subscriptionsOf(s) {
		if bad := s.srv.checkPermission(s, m, operation{OperationSubscribe, c.judgedChannelOf(name), bayeux.OperationSubscribe}); bad != "" {
			s.revokeSubscription(name, bad)
		}
	}
}
