package comet

import (
	"fmt"
)

// State is the state of a session.
type State int

const (
	// StateNew: created, but not accepted yet. Nobody knows its clientId.
	StateNew State = iota
	// StateHandshaken: accepted. The session may do everything, and its first connect will be answered
	// at once.
	StateHandshaken
	// StateConnected: the client has connected at least once. Connects are held.
	StateConnected
	// StateDisconnected: ended by its client, by the program or by the cloud, because its queue was
	// full, or because its handshake was denied. This is final.
	StateDisconnected
	// StateExpired: ended because its client did not connect in time. This is final.
	StateExpired
)

// event is what happens to a session.
type event int

const (
	eventAccept  event = iota // the handshake was accepted
	eventConnect              // a /meta/connect
	eventMessage              // any other message
	eventEnd                  // denied, disconnected, dropped or cut
	eventExpire               // its time is over
)

var (
	stateNames = [...]string{"new", "handshaken", "connected", "disconnected", "expired"}
	eventNames = [...]string{"accept", "connect", "message", "end", "expire"}
)

func (s State) String() string { return nameOf(stateNames[:], int(s)) }
func (e event) String() string { return nameOf(eventNames[:], int(e)) }

func nameOf(names []string, i int) string {
	if i < 0 || i >= len(names) {
		return fmt.Sprint(i)
	}
	return names[i]
}

// isLive reports whether the session has been accepted and has not ended.
func (s State) isLive() bool { return s == StateHandshaken || s == StateConnected }

// nextState is the session's state machine. It returns the state after e, and whether e is allowed in s. An
// event that is not allowed changes nothing.
func nextState(s State, e event) (State, bool) {
	switch {
	case s == StateNew && e == eventAccept:
		return StateHandshaken, true
	case s == StateNew && e == eventEnd:
		return StateDisconnected, true
	case s.isLive() && e == eventConnect:
		return StateConnected, true
	case s.isLive() && e == eventMessage:
		return s, true
	case s.isLive() && e == eventEnd:
		return StateDisconnected, true
	case s.isLive() && e == eventExpire:
		return StateExpired, true
	}
	return s, false
}
