package comet

import (
	"bytes"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet/internal/mailbox"
)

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
