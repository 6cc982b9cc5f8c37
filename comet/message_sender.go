package comet

import "github.com/halleycomet/halley/bayeux"

// A message's sender travels beside its text, which publishers write: in the audience, and in a record of the store. It enters
// the text last, and only for sessions that have asked for [bayeux.ExtSession]. The links of other comets are among those.

// SetSender names the user who has published the message. A policy, an authorizer or an incoming extension may call it for a
// client's publish. Subscribers that ask get it as [bayeux.ExtUser], at all comets and in history.
func (m *Message) SetSender(user string) { m.sender = user }

// Sender returns the user that SetSender has named, here or at the comet where the message was published. It may be empty.
func (m *Message) Sender() string { return m.sender }

// DeliverFrom is [Server.Deliver] for a message whose sender the other comet has verified.
func (s *Server) DeliverFrom(sender string, m *bayeux.Message) { s.deliverForwarded("", sender, m) }

// deliverForwarded is DeliverFrom with the Oort ID of the comet that has forwarded the message, if that is known.
func (s *Server) deliverForwarded(origin, sender string, m *bayeux.Message) {
	name := bayeux.CleanChannel(m.Channel)
	if bayeux.KindOf(name) != bayeux.Broadcast || bayeux.IsWild(name) || !bayeux.ValidChannel(name) || isCloudChannel(name) {
		return
	}
	// A deletion by a listener affects only this comet: the publisher already has its reply.
	_, _ = s.routePublish(name, m, func(m *bayeux.Message) *Message {
		return &Message{Message: m, Forwarded: true, sender: sender}
	}, nil, audience{clients: true, sender: sender, origin: origin})
}

// visibleSender returns what the session is told of a message's sender.
func (s *session) visibleSender(sender string) string {
	if !s.wantsInfo {
		return ""
	}
	return sender
}

// encodeBroadcast returns m as subscribers get it, with its sender unless that is empty.
func encodeBroadcast(m *bayeux.Message, sender string) []byte {
	return withSender(m.AppendBroadcast(nil), sender)
}

func withSender(broadcast []byte, sender string) []byte {
	if sender == "" {
		return broadcast
	}
	m := bayeux.RawJSON(broadcast)
	return []byte(m.With("ext", m.Field("ext").With(bayeux.ExtUser, bayeux.String(sender))))
}
