package comet

import (
	"strconv"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet/internal/mailbox"
)

// ackExt is the key of CometD's acknowledged messages extension. A client that asks for it in its
// handshake gets messages only with connect replies. The replies are numbered consecutively, and each
// connect names the last number that the client saw. Unacknowledged messages are resent with every
// connect reply, on any transport.
const ackExt = "ack"

// ack is what a client confirms: the number of a batch or, for a link, a count of messages.
type ack struct {
	given  bool
	number int64
}

// parseAck ignores anything but a non-negative integer written in digits.
func parseAck(text string) ack {
	n, err := strconv.ParseUint(text, 10, 63)
	return ack{given: err == nil, number: int64(n)}
}

// ackOf reads what a connect confirms in the given field of its ext.
func ackOf(m *bayeux.Message, field string) ack {
	if m.Ext == "" {
		return ack{}
	}
	if text := m.ExtField(field); text != "" {
		return parseAck(string(text))
	}
	return ack{}
}

// acknowledge enables the extension during a handshake. If withHandshake is set, the handshake reply
// may carry messages and counts as batch 1.
func (s *session) acknowledge(withHandshake bool) (ext bayeux.RawJSON) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mailbox.SetRule(mailbox.ByBatch)
	s.connectOnly = true
	if withHandshake {
		return `{"enabled":true,"batch":1}`
	}
	return "true"
}

// acknowledged tells whether the session has the extension.
func (s *session) acknowledged() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.acknowledgedLocked()
}

func (s *session) acknowledgedLocked() bool { return s.mailbox.Rule() == mailbox.ByBatch }

// confirmBatchLocked drops the acknowledged messages and reports whether others must be resent at
// once. A number that this session never issued belongs to another session and acknowledges nothing
// (CometD would drop everything). A connect without a number is held as usual, and its reply carries
// everything.
func (s *session) confirmBatchLocked(a ack) (again bool) {
	if !a.given || !s.acknowledgedLocked() {
		return false
	}
	s.mailbox.Acknowledge(a.number, s.messageLimit.acknowledged)
	s.accountLocked()
	return s.mailbox.Unacknowledged()
}

// releaseBatchLocked releases the unacknowledged messages and the new ones as the next batch, and
// returns how many they are. A client that refused an oversized WebSocket message would refuse the
// same batch again, so its batch is put together anew.
func (s *session) releaseBatchLocked(reply *bayeux.Reply) (n int) {
	b := &s.mailbox
	resent := b.Unacknowledged()
	b.Rewind()
	n = b.Len()
	if s.messageLimit != nil && s.via == webSocket {
		b.Release(0)
		s.dropTooLargeLocked()
		n = s.messageLimit.fitBeforeAck(b.Waiting())
	}
	if s.peer {
		n = s.fitForJettyLocked(n, resent)
	}
	b.Release(n)
	reply.Ext = reply.Ext.With(ackExt, bayeux.RawJSON(strconv.FormatInt(b.EndBatch(), 10)))
	return n
}
