// Package movewire is what a balancer and a comet tell each other about sessions that move between comets. The overview
// of package comet describes a move as a whole.
//
// A comet that takes part in moves announces a random key in the gossip. A balancer puts that key into the header
// Halley-Move, and removes the header from what clients send. The key thus proves that a request has come through a
// balancer that can follow a session, and clients cannot give orders.
//
// On a client's request, the header has one of these forms:
//
//	KEY              any request
//	KEY session ID   an upgrade for a WebSocket that is to continue this session
//	KEY kept ID      the same, for the WebSocket that has had the session up to its release; see [Departed]
//	KEY opaque       an upgrade for a WebSocket that the balancer can neither read nor take to another comet
//
// If the session is not there to be served, the comet processes nothing. It responds with status 421 and an [Absence] in
// the same header, or closes the WebSocket with 1012 and the Absence as the reason.
//
// The balancer's own orders are POSTs without a body. Each gets a [Result] in JSON:
//
//	KEY release ID   stop serving the session, so that another comet can take it
//	KEY claim ID     take over this session, which a comet has released; that comet itself takes it back
//	KEY find ID      the same, but nothing shows that the session exists, so the comet may limit its effort
//	KEY end ID       end this session wherever it is, because its subscribe was refused or a message was lost
//	KEY report       say what has become of the sessions that were to leave
//
// On a WebSocket, the order to release its session is a ping with the text of [ReleaseText]. The comet then closes the
// WebSocket. The balancer resets that connection if it cannot pass everything on, which makes the move fail.
//
// # The barrier
//
// The barrier keeps a client's messages from crossing that close frame. An upgrade offers it in a second line of the
// header, [Barrier]. The comet accepts with the same line in its response.
//
//  1. When the comet has released the session, it sends [BarrierPing], and goes on serving the client's frames.
//  2. At the end of the client's present message, the balancer stops reading the client, and sends [BarrierPong].
//  3. The comet replies to all that came before the pong, and closes with [Finished]. If the pong is late, as for a client
//     that reads slowly, it drops further frames and closes with [Departed].
//
// On such a WebSocket, the balancer begins with a [ReleaseRequest] instead of the order. The comet releases the session,
// or sends [UnmovablePing] and then gets the order, or ignores the request, which is repeated a little later.
package movewire

import (
	"strings"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// Header is the name of the header, in requests and responses.
const Header = "Halley-Move"

// Ext is the key of an object in the ext of a connect's reply. After a move it names the session's new comet in the field
// comet, and in a 402 it has the [Reason] in the field failed. Clients need not understand it.
const Ext = "halley.move"

// FailedExt returns the value of [Ext] in a 402.
func FailedExt(why Reason) bayeux.RawJSON {
	return bayeux.RawJSON("{}").With("failed", bayeux.String(string(why)))
}

// Verb says what a request with the header is for.
type Verb string

// The verbs; see the package overview.
const (
	Serve   Verb = ""
	Session Verb = "session"
	Kept    Verb = "kept"
	Opaque  Verb = "opaque"
	Release Verb = "release"
	Claim   Verb = "claim"
	Find    Verb = "find"
	End     Verb = "end"
	Report  Verb = "report"
)

// IsOrder reports whether the verb is that of a request which the balancer makes itself.
func (v Verb) IsOrder() bool {
	return v == Release || v == Claim || v == Find || v == End || v == Report
}

// Request is the value of the header in a request.
type Request struct {
	Key      string
	Verb     Verb
	ClientID string
	// OffersBarrier reports whether the header has a second line with [Barrier]. String returns only the first.
	OffersBarrier bool
}

func (r Request) String() string {
	if r.Verb == Serve {
		return r.Key
	}
	return strings.TrimSuffix(r.Key+" "+string(r.Verb)+" "+r.ClientID, " ")
}

// ParseArguments reads what follows the key in a request's header. It returns the verb Serve for anything that is invalid.
func ParseArguments(text string) (verb Verb, clientID string) {
	word, clientID, _ := strings.Cut(strings.TrimPrefix(text, " "), " ")
	_, isClientID := sticky.ClientIDTag(clientID)
	switch verb := Verb(word); verb {
	case Opaque, Report:
		return verb, ""
	case Session, Kept, Release, Claim, Find, End:
		if isClientID {
			return verb, clientID
		}
	case Serve:
	}
	return Serve, ""
}

// ReleaseText returns the text of the frame that orders a comet to release the session of a WebSocket.
func ReleaseText(key string) string { return string(Release) + " " + key }

// Absence says why a comet has not served a session. It is empty if the comet has.
type Absence string

const (
	// Released means that the comet has released the session, which waits for another comet to claim it.
	Released Absence = "released"
	// Departed is Released, said only to the WebSocket that has had the session until then. Its client gets all that the comet
	// has written, whereas the client of another WebSocket may have lost some of that.
	Departed Absence = "departed"
	// Finished is Departed, and adds that the comet has served every message before the barrier. Only a connect is left
	// for the balancer to reply to.
	Finished Absence = "finished"
	// Unknown means that the comet does not have the session, but another may.
	Unknown Absence = "unknown"
)

// ParseAbsence returns nothing for any other text.
func ParseAbsence(text string) Absence {
	for _, a := range []Absence{Released, Departed, Finished, Unknown} {
		if text == string(a) {
			return a
		}
	}
	return ""
}

// SearchTime is how long a client's request may wait while its session is looked for or moves. Clients give up after 10 s.
const SearchTime = 7 * time.Second

// RepeatsHeader is in an order to release a session if the balancer would repeat that order after [Result.Later].
const RepeatsHeader = "Halley-Move-Repeats"

// InTransitHeader is in an order to end a session if a stopping balancer could not deliver its last messages. A comet that has
// settled the matter by itself responds with [Ended] in [Result.Failed]. Otherwise other comets should get the order too.
const InTransitHeader = "Halley-Move-In-Transit"

// Result is a comet's response to an order. If all its fields are empty, the comet has declined: it keeps the session
// that it was to release, or another comet should be asked for the one that it was to find.
type Result struct {
	// Released reports that the session waits for another comet to claim it.
	Released bool `json:"released,omitempty"`
	// ReleasedBy is the tag of the comet at which it waits, if a search has found that out.
	ReleasedBy sticky.Tag `json:"releasedBy,omitempty"`
	// Comet is the tag of the comet that has the session now.
	Comet sticky.Tag `json:"comet,omitempty"`
	// Failed says why the session is gone.
	Failed Reason `json:"failed,omitempty"`
	// Later says that the matter is not settled, so the order should be repeated. The fields above are then provisional:
	// Comet is the one that is trying to take the session, and Released says that its attempt has failed.
	Later bool `json:"later,omitempty"`
	// Silent has the tags of the comets that a failed search has not heard from. One of them may have the session.
	Silent []sticky.Tag `json:"silent,omitempty"`

	// Departures counts the sessions that were to leave the comet since its start, by [Continued] or the reason for a
	// handshake. Pending counts those that are still on their way.
	Departures map[Reason]int64 `json:"departures,omitempty"`
	Pending    int64            `json:"pending,omitempty"`
	// PollPause is the longest time for which the comet would wait for the next poll of a client that comes through a
	// balancer. It is 0 if no such client is left. Only a report has it.
	PollPause *time.Duration `json:"pollPause,omitempty"`
}
