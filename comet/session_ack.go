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

// ack is what a client confirms: the number of a batch or a count of messages.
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

// enableAcks enables the extension during a handshake. If withHandshake is set, the handshake reply
// may carry messages and counts as batch 1.
func (s *session) enableAcks(withHandshake bool) (ext bayeux.RawJSON) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mailbox.SetRule(mailbox.ByBatch)
	s.connectOnly = true
	if withHandshake {
		return `{"enabled":true,"batch":1}`
	}
	return "true"
}

// usesAcks tells whether the session has the extension.
func (s *session) usesAcks() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.usesAcksLocked()
}

func (s *session) usesAcksLocked() bool { return s.mailbox.Rule() == mailbox.ByBatch }

// acknowledges reports whether the session is promised every message, by the ack extension or as a counting client.
func (s *session) acknowledges() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.acknowledgesLocked()
}

func (s *session) acknowledgesLocked() bool { return s.usesAcksLocked() || s.isCountingClientLocked() }

// confirmBatchLocked drops the acknowledged messages and reports whether others must be resent at
// once. A number that this session never issued belongs to another session and acknowledges nothing
// (CometD would drop everything). A connect without a number is held as usual, and its reply carries
// everything.
func (s *session) confirmBatchLocked(a ack) (again bool) {
	if !a.given || !s.usesAcksLocked() {
		return false
	}
	s.mailbox.Acknowledge(a.number, s.messageLimit.noteAcknowledged)
	s.mailboxChangedLocked()
	return s.mailbox.Unacknowledged()
}

// dispatchBatchLocked dispatches the unacknowledged messages and the new ones as the next batch, and
// returns how many they are. A client that refused an oversized WebSocket message would refuse the
// same batch again, so its batch is put together anew.
func (s *session) dispatchBatchLocked(reply *bayeux.Reply, room int) (n int) {
	b := &s.mailbox
	resent := b.Unacknowledged()
	b.Rewind()
	n = fitInAnswer(b.Waiting(), room)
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

// Messages sent to another comet are kept, so that none are lost if the connection breaks. That
// comet's link counts the messages it receives and reports the count with each connect and, over
// WebSocket, occasionally in between. When the link reconnects, exactly the missing ones are resent.
// (CometD's links use the ack extension, which sends messages only with connect replies.)

// enableReceipts enables receipts during a handshake.
func (s *session) enableReceipts() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mailbox.SetRule(mailbox.ByCount)
}

// usesReceiptsLocked reports whether the session is a link or a client that counts.
func (s *session) usesReceiptsLocked() bool { return s.mailbox.Rule() == mailbox.ByCount }

// handleReceipt takes a count that came between two connects.
func (s *session) handleReceipt(text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if got := parseAck(text); s.usesReceiptsLocked() && got.given {
		s.mailbox.Received(got.number)
		s.mailboxChangedLocked()
	}
}

// confirmCountLocked handles the count in a connect. A connect without one is assumed to have
// received everything.
func (s *session) confirmCountLocked(count ack, overHTTP bool) {
	if !s.usesReceiptsLocked() {
		return
	}
	if !count.given {
		count.number = -1
	}
	s.mailbox.Resume(count.number, overHTTP)
	s.mailboxChangedLocked()
	s.wakeDeliveryLocked()
}

// offersReceipts reports whether a link's handshake offers to count received messages.
func offersReceipts(m *bayeux.Message) bool { return m.ExtField(bayeux.ExtReceived) == "0" }
