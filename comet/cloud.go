package comet

import (
	"context"

	"github.com/halleycomet/halley/bayeux"
)

// Cloud connects a comet with others. Without one it serves alone. The methods are called from many goroutines and may
// call the comet back, except that Interest must not call Deliver or end the sessions of clients.
//
// A Cloud may also have a method WaitReady(context.Context). Handshakes of clients, except a
// [LocalSession], are answered after it has returned. When a comet starts, this keeps clients from
// publishing before the other comets have subscribed here.
type Cloud interface {
	// PeerHandshake decides on a handshake whose ext contains an "org.cometd.oort" object, which it
	// gets as ext. Unless replyExt is empty, the reply contains it under the same key, even if the
	// handshake is refused. PeerHandshake is not called for handshakes with an Origin header or over
	// callback-polling: these come from browsers, and are always refused.
	PeerHandshake(sessionID string, ext bayeux.RawJSON) (replyExt bayeux.RawJSON, accepted bool)

	// PeerMessage handles a message that an accepted peer has published on /oort/…, /service/oort or
	// below. It may keep m.
	PeerMessage(sessionID string, m *bayeux.Message)

	// PeerGone reports that the session of a peer has ended: because the peer disconnected, because
	// the session expired, or because its queue was full. It is not called after DropSession.
	PeerGone(sessionID string, disconnected bool)

	// Interest reports that a channel or pattern has its first local subscriber, or no longer has any.
	// Peers do not count. It is called in the order of the events, one call at a time, and must not
	// block.
	Interest(channel string, wanted bool)

	// Confirmed returns when the other comets have confirmed that they forward channel, when ctx ends,
	// or after a timeout of its own. It is called after Interest, and the client gets the reply to its
	// subscribe afterwards.
	Confirmed(ctx context.Context, channel string)
}

// SetCloud makes the comet part of a cloud, such as an *oort.Cloud. Call it before Run and before
// the first request.
func (s *Server) SetCloud(c Cloud) { s.cloud = c }
