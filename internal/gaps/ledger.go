package gaps

import (
	"strings"
	"sync/atomic"
)

// Ledger is what a comet knows about the completeness of one other comet's messages. It outlives links and their sessions. The
// comet numbers its interests in channels as they begin, from 1. The zero value knows nothing, and the caller guards it.
type Ledger struct {
	// The interests up to the number settled had been subscribed to, and lack no message that is older than missingFrom.
	settled     uint64
	missingFrom Stamp

	session   string        // the clientId of the latest session
	received  *atomic.Int64 // its messages that have been passed on
	described string        // the former session that missingFrom already accounts for
}

// BeginSession takes the reply to a link's handshake. It returns the counter for the new session's messages.
func (l *Ledger) BeginSession(clientID string, former Former) (received *atomic.Int64) {
	switch {
	case former.Session == "": // The other comet has forgotten it.
		l.missingFrom = 0
	case strings.HasPrefix(l.session, former.Session):
		l.missingFrom = min(l.missingFrom, former.missingFrom(l.received.Load()))
	case former.Session != l.described:
		l.missingFrom = 0
	}
	l.session, l.received, l.described = clientID, new(atomic.Int64), former.Session
	return l.received
}

// Lacks reports whether a message may be missing that was the last one before the subscription for an interest.
func (l *Ledger) Lacks(interest uint64, last Stamp) bool {
	return last != 0 && (interest > l.settled || last >= l.missingFrom)
}

// Settle notes that the present session has subscribed for all interests up to this number, and that their gaps have been dealt with.
func (l *Ledger) Settle(interest uint64) { l.settled, l.missingFrom = interest, Never }
