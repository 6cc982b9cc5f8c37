package comet

import (
	"strconv"

	"github.com/halleycomet/halley/bayeux"
)

// ackExt is the key of CometD's acknowledged messages extension. A client that asks for it in its
// handshake gets messages only with connect replies. The replies are numbered consecutively, and each
// connect names the last number that the client saw. Unacknowledged messages are resent with every
// connect reply, on any transport.
const ackExt = "ack"

// acks is a session's state for the ack extension. A nil *acks is empty.
type acks struct {
	batch int64     // the number of the next connect reply
	sent  []unacked // in order; their numbers never fall
	bytes int
}

type unacked struct {
	*outgoing
	batch int64 // the number of the first reply that carried the message
}

// ack is the acknowledgement carried by a connect.
type ack struct {
	given bool
	batch int64
}

// ackOf reads a connect's acknowledgement. It ignores anything but a non-negative integer written in
// digits.
func ackOf(m *bayeux.Message) ack {
	if m.Ext == "" {
		return ack{}
	}
	n, err := strconv.ParseUint(string(m.ExtField(ackExt)), 10, 63)
	return ack{given: err == nil, batch: int64(n)}
}

// acknowledge enables the extension during a handshake. If withHandshake is set, the handshake reply
// may carry messages and counts as batch 1.
func (s *session) acknowledge(withHandshake bool) (ext bayeux.RawJSON) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.acks, s.connectOnly = &acks{batch: 1}, true
	if withHandshake {
		return `{"enabled":true,"batch":1}`
	}
	return "true"
}

// acknowledged tells whether the session has the extension.
func (s *session) acknowledged() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.acks != nil
}

// ackedLocked drops the acknowledged messages and reports whether others must be resent at once. A
// number that this session never issued belongs to another session and acknowledges nothing (CometD
// would drop everything). A connect without a number is held as usual, and its reply carries
// everything.
func (s *session) ackedLocked(a ack) (again bool) {
	if !a.given {
		return false
	}
	if a.batch < s.acks.batch {
		s.acks.forget(a.batch, s.messageLimit)
		s.accountLocked()
	}
	return len(s.acks.sent) > 0
}

// dispatchLocked gives a connect reply its number and emits everything that goes
// with it.
func (s *session) dispatchLocked(ext bayeux.RawJSON, emit func(*outgoing)) bayeux.RawJSON {
	a := s.acks
	for _, o := range s.dueLocked() {
		a.sent = append(a.sent, unacked{o, a.batch})
		a.bytes += len(o.json)
	}
	s.clearLazyLocked()
	s.flushLazy = s.queue.lazy > 0 // what did not go with this reply has waited already
	for _, u := range a.sent {
		emit(u.outgoing)
	}
	number := bayeux.RawJSON(strconv.FormatInt(a.batch, 10))
	a.batch++
	return ext.With(ackExt, number)
}

// dueLocked takes the new messages for a connect reply. A client that refused an oversized WebSocket
// message would refuse the same batch again, so its unacknowledged messages are requeued and get new
// batch numbers.
func (s *session) dueLocked() []*outgoing {
	if s.messageLimit == nil || s.via != webSocket {
		return s.queue.take()
	}
	s.queue.putBack(s.acks.unsend())
	s.dropTooLargeLocked(&s.queue)
	return s.queue.first(s.messageLimit.fitBeforeAck(s.queue.waiting))
}

// unsend takes back what was sent and not acknowledged.
func (a *acks) unsend() []*outgoing {
	all := make([]*outgoing, len(a.sent))
	for i, u := range a.sent {
		all[i] = u.outgoing
	}
	a.drop()
	return all
}

// forget drops the messages up to and including batch, which the client has acknowledged.
func (a *acks) forget(batch int64, c *messageLimit) {
	n := 0
	for n < len(a.sent) && a.sent[n].batch <= batch {
		a.bytes -= len(a.sent[n].json)
		c.acknowledged(a.sent[n].outgoing)
		n++
	}
	left := copy(a.sent, a.sent[n:])
	clear(a.sent[left:])
	if a.sent = a.sent[:left]; left == 0 && cap(a.sent) > keepCapacity {
		a.sent = nil
	}
}

func (a *acks) drop() {
	if a != nil {
		a.sent, a.bytes = nil, 0
	}
}

func (a *acks) messages() int {
	if a == nil {
		return 0
	}
	return len(a.sent)
}
