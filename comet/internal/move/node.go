package move

import (
	"context"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/web/movewire"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// What a comet and its node need of each other.

// Host is a comet's Cloud that may let sessions move.
type Host[S any] interface {
	// JoinMoves is called once, before the first request. It returns nil if sessions are not to move.
	JoinMoves() Cluster[S]
}

// Cluster is what a comet needs of its node. S is the comet's type of session.
// Comets are named by their Oort IDs.
type Cluster[S any] interface {
	Links
	// SetComet is called once, before the first request.
	SetComet(Comet[S])
	// Key returns this comet's key in the gossip.
	Key() string
	// Obstacle says why the gossip rules out all moves from this comet, or returns nothing. Only Link may pass soon.
	Obstacle() movewire.Reason
	// UserOf returns the user of a session, or nothing.
	UserOf(session S) string
	// AdoptUser gives an arriving session its user, and waits until all comets know. It returns a reason if that fails.
	AdoptUser(ctx context.Context, session S, user string) movewire.Reason
	// BetweenSends calls f while nothing is being sent to users. The result waits until what was sent before has reached this
	// comet's sessions.
	BetweenSends(f func()) (wait func())
}

// Comet is what a node needs of its comet.
type Comet[S any] interface {
	// Receive handles a message on Channel. Calls come in the order of the link, one at a time.
	Receive(from string, data bayeux.RawJSON)
	// DeliverVia passes on a message that another comet has forwarded.
	DeliverVia(origin, sender string, m *bayeux.Message)
	// Takes reports whether a message from a comet belongs into this comet's queue of a session. An empty origin is this comet.
	Takes(session S, origin string) bool
	// AdmitOrigin is called before the link to a comet joins. It waits for the moves that have no mark from that comet.
	AdmitOrigin(ctx context.Context, origin string)
	// Leave is called before the links close. It waits until no move of other comets depends on them.
	Leave(ctx context.Context)
}

// Links is the part of a [Cluster] that the protocol needs.
type Links interface {
	// ID returns this comet's Oort ID.
	ID() string
	// Links returns the comets whose messages arrive here, each with a number that changes when its link breaks. It is not
	// steady while another link is broken or joining, or one has not confirmed the channels.
	Links(channels ...string) (links map[string]uint64, steady bool)
	// Others returns the other comets in the gossip that take part in moves and may be alive, by their tags. The Oort
	// ID is empty for one to which there is no link.
	Others() map[sticky.Tag]string
	// IsForeign reports whether a linked server will not take part in moves, because it is not in the gossip.
	IsForeign(id string) bool
}
