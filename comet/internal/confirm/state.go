package confirm

// state says what is known about the messages that a client was sent.
type state uint8

const (
	// confirmed means that the client has all of them.
	confirmed state = iota
	// unasked means that no connect reply has followed the last one.
	unasked
	// asked means that a connect reply has followed them all, so the next connect confirms them.
	asked
	// interrupted means that some were unconfirmed at a failure which may have been planned. That is settled when the client returns.
	interrupted
	// lost means that some were unconfirmed at a failure. It is final.
	lost
)

// event is what happens to a session's messages, or to their connection.
type event uint8

const (
	eventSent        event = iota // a message has left
	eventReplied                  // a connect reply has left behind all messages
	eventConnected                // the connect after that reply has come
	eventVouched                  // the connection has ended, and somebody else answers for its messages
	eventInterrupted              // the connection has failed, perhaps in a planned restart
	eventFailed                   // the connection has failed otherwise, or nothing excuses the interruption
	eventExcused                  // a balancer's stop explains the interruption
	eventKept                     // the client's own connection has outlasted the interruption
)

// after returns the state that follows an event. It has all changes of state.
func (s state) after(e event) state {
	isOpen := s == unasked || s == asked
	switch {
	case e == eventSent && (s == confirmed || s == asked), e == eventKept && s == interrupted:
		return unasked
	case e == eventReplied && s == unasked:
		return asked
	case e == eventConnected && s == asked, e == eventVouched && isOpen, e == eventExcused && s == interrupted:
		return confirmed
	case e == eventInterrupted && isOpen:
		return interrupted
	case e == eventFailed && s != confirmed:
		return lost
	}
	return s
}
