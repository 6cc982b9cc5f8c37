package comet

import (
	"math"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
)

// backlog counts the bytes queued in all sessions, plus those of large answers that clients have not
// read yet. (One client can leave many answers unread, each holding all its unacknowledged messages.)
// Sessions report their share in whole steps, so a session whose queue stays nearly empty never
// touches the shared counter.
type backlog struct {
	max   int64 // fixed after construction
	bytes atomic.Int64
}

// backlogStep is the unit in which a session's backlog is counted. The remainder is ignored.
const backlogStep = 4 << 10

// toBacklogSteps is how many whole steps n bytes are.
func toBacklogSteps(n int) int { return n / backlogStep }

// fits reports whether the backlog can grow by the given number of steps.
func (b *backlog) fits(more int) bool {
	return more <= 0 || b.bytes.Load()+int64(more)*backlogStep <= b.max
}

// halfFull reports whether durable messages should leave the remaining room to plain ones.
func (b *backlog) halfFull() bool { return b.bytes.Load() > b.max/2 }

// quarterFull reports whether counting clients should acknowledge early, so that it does not come to halfFull.
func (b *backlog) quarterFull() bool { return b.bytes.Load() > b.max/4 }

// reserve reserves n bytes for an answer that cannot be written at once. It returns false if the
// backlog has no room.
func (b *backlog) reserve(n int) bool {
	if b.bytes.Add(int64(n)) > b.max {
		b.bytes.Add(-int64(n))
		return false
	}
	return true
}

func (b *backlog) release(n int) { b.bytes.Add(-int64(n)) }

// reportDroppedAnswer records that an answer did not fit in the backlog, so its connection is being closed.
// Its messages count as dropped unless they are resent for lack of an acknowledgement.
func (s *Server) reportDroppedAnswer(session *session, messages int) {
	if session == nil || session.acknowledges() {
		messages = 0
	}
	s.countDropped(DropTotalBytes, messages)
	if suppressed, ok := s.queueWarnings.Allow(time.Now()); ok {
		s.log.Warn("reply dropped: too much is queued already", zap.String("reason", string(DropTotalBytes)),
			zap.Int("messages", messages), zap.Int("suppressed", suppressed))
	}
}

// mailboxChangedLocked follows every change in the mailbox's size, and updates the session's share of the
// backlog. An ended session counts as zero: its messages are sent with its last answer or not at all.
func (s *session) mailboxChangedLocked() {
	if s.follower != nil {
		s.dropStaleLocked()
		s.scheduleCatchUpLocked()
	}
	now := 0
	if s.state.isLive() {
		now = toBacklogSteps(s.mailbox.Bytes())
	}
	if now != s.backlogSteps {
		s.srv.backlog.bytes.Add(int64(now-s.backlogSteps) * backlogStep)
		s.backlogSteps = now
	}
}

// multiplyCapped multiplies a limit by a positive factor without overflowing, which on 32 bits takes only
// 128 MiB times 16. The result is less than math.MaxInt.
func multiplyCapped(limit, factor int) int {
	if limit > (math.MaxInt-1)/factor {
		return math.MaxInt - 1
	}
	return limit * factor
}

// queueLimits returns how many messages and bytes the session's mailbox may hold.
func (s *session) queueLimits() (messages, bytes int) {
	c := &s.srv.cfg
	if s.peer {
		return multiplyCapped(c.MaxQueue, c.PeerQueueFactor), multiplyCapped(c.MaxQueueBytes, c.PeerQueueFactor)
	}
	return c.MaxQueue, c.MaxQueueBytes
}

// makeRoomLocked tells whether the session can take one more message. What was sent and not acknowledged takes room: a
// client that never acknowledges, or names an old number again and again, fills it (CVE-2025-53114). If such messages may
// be evicted, and that makes enough room, they are.
func (s *session) makeRoomLocked(o *outgoing) (Drop, bool) {
	if !s.clientCanParseLocked(o) {
		return DropUnreadable, false
	}
	if !s.fitsSizeLimitLocked(o) {
		return DropTooLarge, false
	}
	b := &s.mailbox
	why := s.exceededLimitLocked(o, b.Len(), b.Bytes())
	if why == "" {
		return "", true
	}
	if !s.mayEvictLocked() {
		return s.blameAcknowledgementsLocked(why), false
	}
	messages, size := b.Unwritten()
	if why := s.exceededLimitLocked(o, messages, size); why != "" {
		return why, false
	}
	maxMessages, maxBytes := s.queueLimits()
	b.Evict(maxMessages-1, maxBytes-len(o.json))
	if s.exceededLimitLocked(o, b.Len(), b.Bytes()) == DropTotalBytes {
		b.Evict(0, 0)
	}
	return "", true
}

// exceededLimitLocked returns the limit that o would exceed behind so many messages and bytes, or "". A message larger than
// the byte limit passes when nothing else is there.
func (s *session) exceededLimitLocked(o *outgoing, messages, bytes int) Drop {
	maxMessages, maxBytes := s.queueLimits()
	switch {
	case messages >= maxMessages:
		return DropQueueMessages
	case bytes > 0 && bytes+len(o.json) > maxBytes:
		return DropQueueBytes
	case !s.peer && !s.srv.backlog.fits(toBacklogSteps(bytes+len(o.json))-s.backlogSteps):
		return DropTotalBytes
	}
	return ""
}

// blameAcknowledgementsLocked refines the reason for a full queue, if a part of it only awaits acknowledgement.
func (s *session) blameAcknowledgementsLocked(why Drop) Drop {
	written, _ := s.mailbox.AwaitingConfirmation()
	unacked := written > 0 || s.mailbox.Unacknowledged()
	switch {
	case unacked && why == DropQueueMessages:
		return DropUnackedMessages
	case unacked && why == DropQueueBytes:
		return DropUnackedBytes
	}
	return why
}

// handleOverflow handles a message that did not fit in a session's queue. It drops the message or cuts the
// session, according to FullQueue. Acknowledgements promise delivery, so with them a message is
// dropped only if it is too large for the client, or unreadable.
func (s *Server) handleOverflow(session *session, why Drop, o *outgoing) (cut bool) {
	if why == DropUnreadable {
		s.dropUnparsable(session, o)
		return false
	}
	if why == DropTooLarge {
		s.reportTooLarge(session, o.sizeRecord())
		return false
	}
	if s.cfg.FullQueue == FullQueueDrop && !session.acknowledges() {
		s.countDropped(why, 1)
		if suppressed, ok := s.queueWarnings.Allow(time.Now()); ok {
			s.log.Warn("messages dropped: a queue is full", zap.String("reason", string(why)),
				zap.String("session", shortID(session.id)), session.userField(), zap.Bool("peer", session.peer), zap.Int("suppressed", suppressed))
		}
		return false
	}
	s.endOverflowedSession(session, why)
	return true
}

// endOverflowedSession ends a session whose queue is full. Its client is told to handshake when it
// comes next; a socket that it does not read is closed.
func (s *Server) endOverflowedSession(session *session, why Drop) {
	waiting, ok := s.removeSession(session, eventEnd, true, nil, CauseQueue)
	if !ok {
		return
	}
	session.endHeldConnect(outcomeCut)
	if k := session.socket(); k != nil {
		k.closeSuperseded()
	}
	s.countDropped(why, waiting+1)
	s.stats.cuts.WithLabelValues(string(why)).Inc()
	s.log.Warn("session cut: its queue is full", zap.String("reason", string(why)),
		zap.String("session", shortID(session.id)), session.userField(), zap.Bool("peer", session.peer), zap.Int("messages", waiting))
	s.notifyPeerGone(session, false)
}
