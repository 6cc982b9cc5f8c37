// Package move has the messages with which comets pass a session on, and the interfaces between a comet's part in a move
// and the rest of its node. The overview of package comet describes a move as a whole.
//
// The messages travel in JSON on [Channel], in the same queues as the messages that the links forward. Later releases may
// add fields and kinds. The package has no goroutines. Its only lock is that of a [Pace].
package move

import (
	"context"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/web/movewire"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// Channel is observed by each comet that takes part in moves.
const Channel = "/oort/halley/moves"

// Host is a comet's Cloud that may let sessions move.
type Host[S any] interface {
	// JoinMoves is called once, before the first request. It returns nil if sessions are not to move.
	JoinMoves() Cluster[S]
}

// Cluster is what a comet needs of its node. S is the comet's type of session.
// Comets are named by their Oort IDs.
type Cluster[S any] interface {
	// SetComet is called once, before the first request.
	SetComet(Comet[S])
	// ID returns this comet's Oort ID, and Key its key in the gossip.
	ID() string
	Key() string
	// Obstacle says why the gossip rules out all moves from this comet, or returns nothing. Only Link may pass soon.
	Obstacle() movewire.Reason
	// Links returns the comets whose messages arrive here, each with a number that changes when its link breaks. It is not
	// steady while another link is broken or joining, or one has not confirmed the channels.
	Links(channels ...string) (links map[string]uint64, steady bool)
	// Others returns the other comets in the gossip that take part in moves and may be alive, by their tags. The Oort
	// ID is empty for one to which there is no link.
	Others() map[sticky.Tag]string
	// IsForeign reports whether a linked server will not take part in moves, because it is not in the gossip.
	IsForeign(id string) bool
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
	// Leave is called before the links close. It waits until no move of other comets depends on them.
	Leave(ctx context.Context)
}

// Kind is the kind of a [Message].
type Kind string

// The steps of a move, in their order. The old comet has the session, and the new comet takes it.
const (
	// Claim asks all comets for a session. The old comet answers with Offered, and any other with a kind of the next group.
	Claim Kind = "claim"
	// Offered carries an [Offer].
	Offered Kind = "offer"
	// Ready tells the old comet that the new one gets all of the session's messages, and from which Position in the store.
	Ready Kind = "ready"
	// Cut is the old comet's mark. It asks each other comet to send its own to both.
	Cut Kind = "cut"
	// Mark divides its sender's messages: the old comet queues the earlier ones, and the new comet the later ones.
	Mark Kind = "mark"
	// Handed carries the [State].
	Handed Kind = "state"
	// Done tells the old comet that the session continues.
	Done Kind = "done"
)

// The other answers to a claim.
const (
	Absent   Kind = "absent"   // the sender knows nothing of the session
	Here     Kind = "here"     // it serves the session
	Gone     Kind = "gone"     // it has given the session to the comet with Tag
	Released Kind = "released" // it would offer the session, but the claim said that it cannot be taken
)

// The end of an attempt that has failed before its Cut. Comets of 0.6 ignore both kinds, run out of time, and send End.
const (
	// Withdraw tells the old comet that the sender gives up a Claim. If the Cut has been sent, the session ends.
	Withdraw Kind = "withdraw"
	// Reopen tells the new comet that its Claim is void.
	Reopen Kind = "reopen"
)

// End ends a session wherever it is, and with it any move. It may follow any message.
const End Kind = "end"

// Message is one message between comets.
type Message struct {
	Kind    Kind   `json:"kind"`
	Session string `json:"session"`

	// Claim numbers the claims of one comet, and is repeated in their answers.
	Claim uint64 `json:"claim,omitempty"`
	// Takes says in a claim that the sender can take the session.
	Takes bool `json:"takes,omitempty"`
	// LacksStore limits Takes to sessions without a subscription to a durable channel.
	LacksStore bool `json:"lacksStore,omitempty"`
	// Leaves says in a claim without a session that the sender is about to close its links. The answer lets it go on.
	Leaves bool `json:"leaves,omitempty"`
	// Later says in Gone that the move is still under way, and may be reopened.
	Later bool `json:"later,omitempty"`
	// Tag is that of the sender of a claim, or of the comet that has the session.
	Tag string `json:"tag,omitempty"`
	// To is the new comet, in a Cut.
	To       string          `json:"to,omitempty"`
	Position uint64          `json:"position,omitempty"`
	Reason   movewire.Reason `json:"reason,omitempty"`

	// Part is a piece of an offer or a state in JSON, which has Size bytes in all.
	Part []byte `json:"part,omitempty"`
	Size int    `json:"size,omitempty"`
}

const (
	// PartSize is the length of a Part, except for the last. With base64 it stays below any link's limit for a message.
	PartSize = 32 << 10
	// MaxSize is the length of the longest offer or state.
	MaxSize = 64 << 20
)

// Assembly collects the parts of an offer or a state.
type Assembly struct {
	bytes []byte
	size  int
}

// Add adds the part of a message, and reports whether it fits the earlier ones.
func (a *Assembly) Add(m *Message) bool {
	isSameWhole := a.size == 0 || a.size == m.Size
	if !isSameWhole || m.Size > MaxSize || len(m.Part) == 0 || len(m.Part) > m.Size-len(a.bytes) {
		return false
	}
	a.bytes = append(a.bytes, m.Part...)
	a.size = m.Size
	return true
}

// Whole returns nil until all parts have come.
func (a *Assembly) Whole() []byte {
	if len(a.bytes) < a.size {
		return nil
	}
	return a.bytes
}
