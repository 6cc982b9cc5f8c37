package oort

import "fmt"

// State is the state of a link, the session that this comet has opened at another.
type State uint8

const (
	// Dialing: there is no session yet. The handshake is in progress or will be repeated. (CometD:
	// HANDSHAKE_SENT.)
	Dialing State = iota + 1
	// Refused: the peer has refused the last handshake. It will be repeated, since the secret may be in the
	// middle of a rotation.
	Refused
	// Handshaken: the peer has accepted the handshake. Its own handshake, for the link in the other
	// direction, is awaited.
	Handshaken
	// Joining: both handshakes are done. The join has been sent, or will be repeated. (CometD:
	// JOIN_SENT.)
	Joining
	// Joined: the peer has accepted the join. It forwards the channels to which clients here have
	// subscribed.
	Joined
	// Broken: the connection was lost. The session may still live at the peer, so the link tries to
	// resume it.
	Broken
	// Duplicate: another link leads to the same comet, and is used instead.
	Duplicate
	// Closed: the link is no longer needed.
	Closed
)

// allStates lists all states, for metrics and tables.
var allStates = []State{Dialing, Refused, Handshaken, Joining, Joined, Broken, Duplicate, Closed}

func (s State) String() string {
	switch s {
	case Dialing:
		return "dialing"
	case Refused:
		return "refused"
	case Handshaken:
		return "handshaken"
	case Joining:
		return "joining"
	case Joined:
		return "joined"
	case Broken:
		return "broken"
	case Duplicate:
		return "duplicate"
	case Closed:
		return "closed"
	}
	return fmt.Sprintf("state(%d)", uint8(s))
}

// event is what happens to a link.
type event uint8

const (
	// evAccepted: the peer took our handshake; a new session begins.
	evAccepted event = iota + 1
	// evPeer: the incarnation that answered our handshake has sent its own.
	evPeer
	// evJoined: the peer took the whole join batch.
	evJoined
	// evCut: the connection was lost, the session perhaps not.
	evCut
	// evResumed: connected again, in the session from before.
	evResumed
	// evRefused: the peer refused our handshake.
	evRefused
	// evEnded: the session is over.
	evEnded
	// evDuplicate: another link leads to the same comet.
	evDuplicate
	// evStop: the link is not wanted any more.
	evStop
)

var allEvents = []event{evAccepted, evPeer, evJoined, evCut, evResumed, evRefused, evEnded, evDuplicate, evStop}

// nextState is the link's state machine: it returns the state after e. An event that does not apply in s
// changes nothing.
func nextState(s State, e event) State {
	if s == Closed {
		return Closed
	}
	switch e {
	case evStop:
		return Closed
	case evDuplicate:
		return Duplicate
	case evEnded:
		// A duplicate, too, dials anew once the other link is gone.
		return Dialing
	}
	if s == Duplicate {
		return Duplicate
	}
	switch e {
	case evAccepted:
		return Handshaken
	case evRefused:
		return Refused
	case evPeer:
		if s == Handshaken {
			return Joining
		}
	case evJoined:
		if s == Joining {
			return Joined
		}
	case evCut:
		switch s {
		case Handshaken, Joining, Joined:
			return Broken
		}
	case evResumed:
		// The join is sent again from the beginning: which of our messages
		// reached the peer before the cut is not known.
		if s == Broken {
			return Handshaken
		}
	}
	return s
}
