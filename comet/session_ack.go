package comet

import (
	"bytes"
	"slices"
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

// A client with acknowledgements gets the same messages until it confirms them. If it cannot read one of them, as when its
// JSON parser fails, it never gets any other. Only a new session helps. Halley's client counts single messages and can read
// them all, so its repeats come from broken connections, and end nothing.

// maxBatchRequests is the request for the same batch, in a row, at which a session ends. The earlier ones leave room for
// connections that break.
const maxBatchRequests = 5

// asksAgainLocked reports whether a connect asks for messages that were sent before, and confirms none. It is called before
// the connect takes effect.
func (s *session) asksAgainLocked(a connectRequest) bool {
	return s.isRemoteClient() && s.usesAcksLocked() && a.ack.given && s.mailbox.LacksFirstBatch(a.ack.number)
}

// countRepeatLocked is called for each connect, and reports whether its client is taken to be unable to read its batch.
func (s *session) countRepeatLocked(a connectRequest) (isUnreadable bool) {
	if !s.asksAgainLocked(a) {
		s.batchRepeats = 0
		return false
	}
	s.batchRepeats++
	const firstRequest = 1
	return firstRequest+s.batchRepeats >= maxBatchRequests
}

// unconfirmedChannels returns the channels of the oldest messages that the client has not confirmed.
func (s *session) unconfirmedChannels() []string {
	const maxMessages = 10
	s.mu.Lock()
	defer s.mu.Unlock()
	var channels []string
	for _, o := range s.mailbox.All()[:min(s.mailbox.Len(), maxMessages)] {
		channels = append(channels, truncateForLog(bayeux.RawJSON(o.json).Field("channel").Text()))
	}
	slices.Sort(channels)
	return slices.Compact(channels)
}

// Halley's client gets its messages pushed, and acknowledges them by count. The package comment has the wire format.
//
// The session's messages form one sequence that never changes, so the count says exactly where to resume. That is why a
// counting session does not rewind its durable cursors or repeat its revocations, as other sessions do.
//
// The comet decides when an acknowledgement is due, because it knows its limits. It asks for one by answering the held
// connect: that reply follows the messages, and the client's next connect has their count. Balancers thus need no new kind
// of message.

const (
	// pushField is the field of halley.session with which a handshake offers to count, and its reply accepts.
	pushField = "push"
	// countedExt marks a message that would otherwise be taken for a reply, and so not be counted.
	countedExt = "halley.counted"
)

// An acknowledgement is due when the unacknowledged messages take these fractions of MaxQueue or MaxQueueBytes. By
// default that is 1,000 messages or 256 KiB, for which a connect adds little to the cost.
const (
	ackAtMessagesDivisor = 5
	ackAtBytesDivisor    = 16
)

// grantsPush reports whether a client's handshake offers to count, and the comet's settings allow it.
func (s *Server) grantsPush(handshake *bayeux.Message) bool {
	offered := handshake.ExtField(sessionExt).Field(pushField) == "true"
	return offered && s.cfg.AckExtension && !s.cfg.MetaConnectDeliverOnly
}

// isCountingClientLocked reports whether the session is a client, not a link, that acknowledges by count.
func (s *session) isCountingClientLocked() bool {
	return !s.peer && s.mailbox.Rule() == mailbox.ByCount
}

func (s *session) isCountingClient() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.isCountingClientLocked()
}

// isAckDueLocked reports whether a counting client should be asked for an acknowledgement over its socket.
func (s *session) isAckDueLocked() bool {
	if !s.isCountingClientLocked() || s.sock == nil {
		return false
	}
	messages, size := s.mailbox.AwaitingConfirmation()
	if messages == 0 {
		return false
	}
	cfg := &s.srv.cfg
	holdsMuch := messages > cfg.queueLength()/ackAtMessagesDivisor || size > cfg.MaxQueueBytes/ackAtBytesDivisor
	isRoomScarce := s.srv.backlog.quarterFull() || s.srv.draining.Load() // A move copies all that is unacknowledged.
	cometNeedsRoom := s.queueMemoryLocked() >= meteredFrom && isRoomScarce
	blocksCatchUp := s.follower != nil && s.follower.cursors.Behind() && !s.hasRoomForCatchUpLocked()
	blocksDrain := s.drain == drainDue && !s.ackedInDrain
	return holdsMuch || cometNeedsRoom || blocksCatchUp || blocksDrain
}

// askForAckLocked asks a counting client for an acknowledgement, whether or not one is due.
func (s *session) askForAckLocked() {
	if messages, _ := s.mailbox.AwaitingConfirmation(); messages > 0 && s.isCountingClientLocked() {
		s.endHeldConnectLocked(outcomeTimeout)
	}
}

// mayEvictLocked reports whether written messages give way to new ones when the queue is full. A client that reads
// promptly must not be cut because its acknowledgement is still on its way. Once its connection has broken, they are
// needed to resume, and take room like queued ones.
func (s *session) mayEvictLocked() bool {
	hasIntactSocket := s.sock != nil && s.mailbox.Flowing()
	return s.usesReceiptsLocked() && hasIntactSocket
}

// hasSuccessfulField reports whether a message looks like a reply, as the result of a remote call does.
func hasSuccessfulField(message []byte) bool {
	return bytes.Contains(message, []byte(`ful"`)) && bayeux.RawJSON(message).Field("successful") != ""
}

// markedAsCounted returns a copy of a message that looks like a reply, with countedExt.
func markedAsCounted(o *outgoing) *outgoing {
	message := bayeux.RawJSON(o.json)
	message = message.With("ext", message.Field("ext").With(countedExt, "true"))
	marked := newOutgoing(message.Field("channel").Text(), []byte(message), o.lazy)
	marked.likeReply = false
	return marked
}
