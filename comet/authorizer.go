package comet

import (
	"slices"

	"github.com/halleycomet/halley/bayeux"
)

// Operation is what a session wants to do with a channel.
type Operation int

const (
	// OperationCreate: subscribe or publish to a channel that does not exist.
	OperationCreate Operation = 1 << iota
	OperationSubscribe
	OperationPublish
)

// Authorizer decides on operations on the channel to which it was added or, if it was added to a
// pattern, on all matching channels. It is called like the methods of a [SecurityPolicy], after the
// policy has allowed the operation. If a channel has authorizers, at least one must grant the operation
// and none may deny it. Operations on a channel without authorizers are allowed.
type Authorizer func(op Operation, channel string, s *Session, m *Message) Verdict

// Verdict is the result of an [Authorizer]: [Grant], [Refuse] or [Ignore]. The zero value is
// Ignore.
type Verdict struct {
	grant, deny bool
	reason      string
}

// Grant returns a verdict that grants the operation.
func Grant() Verdict { return Verdict{grant: true} }

// Refuse returns a verdict that denies the operation. The reason becomes the middle part of the error, as in
// 403:reason:publish_denied. Colons in it become spaces.
func Refuse(reason string) Verdict { return Verdict{deny: true, reason: reason} }

// Ignore returns a verdict that leaves the decision to other authorizers. If all ignore an
// operation, it is denied (denied_by_not_granting).
func Ignore() Verdict { return Verdict{} }

// GrantTo returns an authorizer that grants the given operations and ignores others, as in
// GrantTo(OperationSubscribe|OperationPublish). GrantTo(0) on a pattern denies every operation on the matching
// channels, unless another authorizer grants it.
func GrantTo(ops Operation) Authorizer {
	return func(op Operation, _ string, _ *Session, _ *Message) Verdict {
		return Verdict{grant: ops&op != 0}
	}
}

// authorized asks the authorizers of the channel and of the patterns that match it,
// the widest first.
func (s *Server) authorized(session *session, m *Message, o operation) bayeux.Error {
	if s.registered.authorizers.Load() == 0 {
		return ""
	}
	asked, granted := false, false
	for _, pattern := range slices.Backward(bayeux.Covering(o.channel)) {
		for _, a := range s.registered.of(pattern).authorizers {
			asked = true
			var v Verdict
			if !s.callSafely("an authorizer", func() { v = a.call(o.op, o.channel, session.handle(), m) }) {
				return bayeux.ErrorInternal
			}
			if v.deny {
				return bayeux.Denied(o.onError, bayeux.Reason(v.reason))
			}
			granted = granted || v.grant
		}
	}
	if asked && !granted {
		return bayeux.Denied(o.onError, bayeux.ReasonNotGranting)
	}
	return ""
}
