// Package sessionnote has the reasons why a session ends. It carries such a reason, or that of a refused handshake, between
// the package that decides, the comet, and the record that operators read with `comet user`. The notes are attributes of the
// session, so they need no place in a public API.
package sessionnote

// Session is the part of a comet's session that holds the notes.
type Session interface {
	Attribute(name string) any
	SetAttribute(name string, value any)
	Expire()
}

// Refusal describes a refused handshake whose user is known for certain.
type Refusal struct{ User, Reason string }

const (
	orderAttribute   = "halley.endOrder"
	endAttribute     = "halley.endReason"
	refusalAttribute = "halley.refusal"
)

// End ends the session, in the way that belongs to the reason.
func End(s Session, why EndReason) {
	s.SetAttribute(orderAttribute, why)
	s.Expire()
}

// OrderOf returns the reason that [End] has given, or else [ExpiredByProgram]. It is for the session's method Expire.
func OrderOf(s Session) EndReason {
	if why, ok := s.Attribute(orderAttribute).(EndReason); ok {
		return why
	}
	return ExpiredByProgram
}

// SetEndReason is called by the comet when a session has ended, before it calls the listeners.
func SetEndReason(s Session, why EndReason) { s.SetAttribute(endAttribute, why) }

// EndReasonOf returns why the session has ended. It is [None] for a live one.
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
