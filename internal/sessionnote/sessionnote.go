// Package sessionnote carries the reason why a session ended, or why its handshake was refused, from the package that
// decides it to the record that operators read with `comet user`. The notes are attributes of the session, so they
// need no place in a public API.
package sessionnote

// Session is the part of a comet's session that holds the notes.
type Session interface {
	Attribute(name string) any
	SetAttribute(name string, value any)
}

// EndReason says why a session ended. The values appear in responses of the HTTP API, so they must not change.
type EndReason string

// The reasons why a session ends.
const (
	Disconnected   EndReason = "disconnected"         // the client said goodbye
	TimedOut       EndReason = "timed_out"            // the client stopped connecting
	Drained        EndReason = "drained"              // the comet was shutting down, and sent the client elsewhere
	Moved          EndReason = "moved"                // the session goes on at another comet
	QueueFull      EndReason = "queue_full"           // the client read more slowly than messages arrived
	MissedMessages EndReason = "missed_messages"      // the session may have missed a message
	TokenExpired   EndReason = "token_expired"        // the client did not renew its token in time
	KeyRemoved     EndReason = "key_removed"          // the key that had signed its token was removed
	LoginExpired   EndReason = "login_expired"        // the lifetime that the backend gave to a cookie was over
	LoggedOut      EndReason = "logged_out"           // the backend ended the user's sessions
	Revoked        EndReason = "subscription_revoked" // a subscription was withdrawn, and the client could not be told otherwise
	RulesChanged   EndReason = "rules_changed"        // new rules grant what the session was refused
	ByServer       EndReason = "ended_by_server"      // any other decision of the comet or the embedding program
)

// Refusal describes a refused handshake whose user is known for certain.
type Refusal struct{ User, Reason string }

const (
	endAttribute     = "halley.endReason"
	refusalAttribute = "halley.refusal"
)

// SetEndReason is called just before a session is ended.
func SetEndReason(s Session, why EndReason) { s.SetAttribute(endAttribute, why) }

// Expire ends the session for the given reason. Its client is told to handshake again.
func Expire(s interface {
	Session
	Expire()
}, why EndReason) {
	SetEndReason(s, why)
	s.Expire()
}

// EndReasonOf returns the reason that was set, or an empty one.
func EndReasonOf(s Session) EndReason {
	why, _ := s.Attribute(endAttribute).(EndReason)
	return why
}

// SetRefusal is called by a policy that refuses the session's handshake.
func SetRefusal(s Session, r Refusal) { s.SetAttribute(refusalAttribute, r) }

// RefusalOf returns the refusal that was set, if any.
func RefusalOf(s Session) (Refusal, bool) {
	r, ok := s.Attribute(refusalAttribute).(Refusal)
	return r, ok
}
