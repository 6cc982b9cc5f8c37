package comet

import (
	"strconv"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/bayeux"
)

// receipts keeps the messages sent to another comet, so that none are lost if the connection breaks.
// That comet's link counts the messages it receives and reports the count with each connect and, over
// WebSocket, occasionally in between. Messages are kept until they are confirmed. When the link
// reconnects, exactly the missing ones are resent. (CometD's links use the ack extension, which sends
// messages only with connect replies.) A nil *receipts is empty.
type receipts struct {
	sent     int64 // messages, since the session began
	received int64 // the count that the link has reported
	kept     []*outgoing
	bytes    int // of kept
	// unconfirmed: a connection was lost, or an HTTP answer was sent. Nothing more is sent until the
	// link reports its count.
	unconfirmed bool
	// resend: the link has reported its count, and the missing messages must be requeued.
	resend bool
}

// receipt is the count of received messages that a link reports.
type receipt struct {
	given bool
	count int64
}

func receiptOf(text string) receipt {
	n, err := strconv.ParseUint(text, 10, 63)
	return receipt{err == nil, int64(n)}
}

// countReceipts enables receipts during a handshake.
func (s *session) countReceipts() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.receipts = new(receipts)
}

// blocked reports whether sending is suspended.
func (r *receipts) blocked() bool { return r != nil && (r.unconfirmed || r.resend) }

// connectionLost notes that what was sent last may not have arrived.
func (r *receipts) connectionLost() {
	if r != nil {
		r.unconfirmed = true
	}
}

// record notes messages that have left.
func (r *receipts) record(all []*outgoing) {
	if r == nil {
		return
	}
	for _, o := range all {
		r.bytes += len(o.json)
	}
	r.kept = append(r.kept, all...)
	r.sent += int64(len(all))
	r.confirmed(r.received) // the link may already have confirmed them
}

// confirmed forgets what the link has received.
func (r *receipts) confirmed(count int64) {
	r.received = max(r.received, count)
	r.forget(len(r.kept) - int(min(max(r.sent-r.received, 0), int64(len(r.kept)))))
}

// forget forgets the first n messages.
func (r *receipts) forget(n int) {
	if n == 0 {
		return
	}
	for _, o := range r.kept[:n] {
		r.bytes -= len(o.json)
	}
	left := copy(r.kept, r.kept[n:])
	clear(r.kept[left:])
	if r.kept = r.kept[:left]; left == 0 && cap(r.kept) > keepCapacity {
		r.kept = nil
	}
}

// makeRoom evicts the oldest kept messages until the rest are within the given limits. It evicts some
// extra, because shifting the slice is expensive.
func (r *receipts) makeRoom(messages, bytes int) {
	if r == nil || len(r.kept) <= messages && r.bytes <= bytes {
		return
	}
	n, left := max(len(r.kept)-messages, 0), r.bytes
	for i, o := range r.kept {
		if i >= n && left <= bytes {
			break
		}
		left -= len(o.json)
		n = max(n, i+1)
	}
	r.forget(min(len(r.kept), n+len(r.kept)/8))
}

func (r *receipts) drop() {
	if r != nil {
		r.forget(len(r.kept))
	}
}

func (r *receipts) messages() int {
	if r == nil {
		return 0
	}
	return len(r.kept)
}

// receipt takes a count that came between two connects.
func (s *session) receipt(text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if got := receiptOf(text); s.receipts != nil && got.given {
		s.receipts.confirmed(got.count)
		s.accountLocked()
	}
}

// receivedLocked handles the count in a connect. If the last messages went over another connection,
// the count determines what to resend. A link that sends no count is assumed to have received
// everything.
func (s *session) receivedLocked(m receipt, overHTTP bool) {
	r := s.receipts
	if r == nil {
		return
	}
	if !m.given {
		m.count = r.sent
	}
	r.confirmed(m.count)
	if r.unconfirmed || overHTTP {
		r.unconfirmed, r.resend = false, true
	}
	s.resendLocked()
	s.wakeLocked()
}

// resendLocked puts the messages that the link missed at the front of the queue, once no writer of an
// earlier connection holds a lease.
func (s *session) resendLocked() {
	r := s.receipts
	if r == nil || !r.resend || s.queue.leased > 0 {
		return
	}
	r.resend = false
	missing := r.sent - r.received
	if forgotten := missing - int64(len(r.kept)); forgotten > 0 {
		s.srv.forgotten(s, int(forgotten))
	}
	if missing > 0 {
		s.queue.putBack(r.kept)
		r.kept, r.bytes, r.sent = nil, 0, r.received
	}
	s.accountLocked()
}

// forgotten counts messages that were lost with a link's connection, because too many
// were on their way to be kept. It may be called under locks.
func (s *Server) forgotten(to *session, messages int) {
	s.dropped(DropForgotten, messages)
	if suppressed, ok := s.queueWarnings.allow(time.Now()); ok {
		s.flusher.schedule(warning(func() {
			s.log.Warn("messages were lost when the connection to another comet broke", zap.String("reason", string(DropForgotten)),
				zap.String("session", shortID(to.id)), zap.Int("messages", messages), zap.Int("suppressed", suppressed))
		}))
	}
}

// counts reports whether a link's handshake offers to count received messages.
func counts(m *bayeux.Message) bool { return m.ExtField(bayeux.ExtReceived) == "0" }
