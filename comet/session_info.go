package comet

import (
	"strconv"
	"time"

	"github.com/halleycomet/halley/bayeux"
)

// sessionExt is the key with which a handshake asks about its session, and under which the reply tells. A client that asks
// also understands that the server may end one of its subscriptions; see [Session.RemoveFrom].
const sessionExt = bayeux.ExtSession

// IdentityPolicy is a [SecurityPolicy] that knows whose a session is. Clients that ask for halley.session are told.
// A session's durable messages are stored with a hash of its user, by which comet store-erase finds them.
type IdentityPolicy interface {
	SecurityPolicy
	// Identify returns the user of a session, and when the policy will end it. Either may be zero.
	Identify(s *Session) (user string, ends time.Time)
}

// describeToClient returns the sessionExt of a handshake's reply.
func (s *session) describeToClient() bayeux.RawJSON {
	info := bayeux.RawJSON("{}").With("comet", bayeux.String(s.srv.cfg.Name)).With("senders", "true")
	if s.srv.durable != nil {
		info = info.With("history", "true").With("times", "true")
	}
	if s.isCountingClient() {
		info = info.With(pushField, "true")
	}
	return s.withIdentity(info)
}

// withIdentity adds user and expiresIn to an object, as far as the policy knows them.
func (s *session) withIdentity(info bayeux.RawJSON) bayeux.RawJSON {
	user, ends := s.identify()
	if user != "" {
		info = info.With("user", bayeux.String(user))
	}
	if !ends.IsZero() {
		info = info.With("expiresIn", bayeux.RawJSON(strconv.FormatInt(int64(max(0, time.Until(ends))/time.Second), 10)))
	}
	return info
}

// identify asks the policy whose the session is. No lock may be held.
func (s *session) identify() (user string, ends time.Time) {
	if policy, ok := s.srv.policy.(IdentityPolicy); ok && s.isClient() {
		s.srv.callSafely("the security policy", func() { user, ends = policy.Identify(s.asPublic()) })
	}
	return user, ends
}
