package comet

import (
	"context"

	"github.com/halleycomet/halley/bayeux"
)

// Cloud connects a comet with others. Without a Cloud, a comet serves alone. The methods are called from many
// goroutines and may call the [Server]'s methods, except that Interest must not call Deliver or end the sessions of
// clients.
//
// A Cloud may also have a method WaitReady(context.Context). The handshakes of remote clients are then answered only
// after it has returned. When a comet starts, this keeps clients from publishing before the other comets have
// subscribed here.
//
// If it has a method PeerSubscribed(sessionID, channel string), that is called when a peer has subscribed to a channel
// below /oort/ or /seti/, before the peer gets the reply.
type Cloud interface {
	// PeerHandshake accepts or refuses the handshake of another comet (a peer). The argument ext is the
	// "org.cometd.oort" object in the handshake's ext. A non-empty replyExt is put into the reply under the same key,
	// even if the handshake is refused. PeerHandshake is not called for handshakes with an Origin header or over
	// callback-polling: these come from browsers, and are always refused.
	PeerHandshake(sessionID string, ext bayeux.RawJSON) (replyExt bayeux.RawJSON, accepted bool)

	// PeerMessage handles a message that an accepted peer has published on /oort/…, /seti/…,
	// /service/oort or below. It may keep m.
	PeerMessage(sessionID string, m *bayeux.Message)

	// PeerGone reports that the session of a peer has ended: because the peer disconnected, because
	// the session expired, or because its queue was full. It is not called after DropSession.
	PeerGone(sessionID string, disconnected bool)

	// Interest reports that a channel or pattern has its first local subscriber, or no longer has any.
	// Peers do not count. It is called in the order of the events, one call at a time, and must not
	// block. Durable channels are wanted from the start, so that the comet hears of messages that are not kept.
	Interest(channel string, wanted bool)

	// Confirmed returns when the other comets have confirmed that they forward channel, when ctx ends,
	// or after a timeout of its own. It is called after Interest, and the client gets the reply to its
	// subscribe afterwards.
	Confirmed(ctx context.Context, channel string)
}

// SetCloud makes the comet part of a cloud, such as an *oort.Cloud. Call it before Run and before
// the first request.
func (s *Server) SetCloud(c Cloud) {
	s.cloud = c
	for _, pattern := range s.channels.interest.always {
		if c != nil {
			c.Interest(pattern, true)
		}
	}
}
