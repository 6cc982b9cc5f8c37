package load

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/internal/crowd"
)

// room is one channel, with the delivery progress of its messages.
type room struct {
	crowd.Room

	// updated by all goroutines
	members atomic.Int32  // clients that are subscribed and not gone
	slots   []slot        // of message N: slots[N%len(slots)]
	arrived chan struct{} // holds a token after a message has come to all

	// held while numbering a message or removing a member, so that it is clear which members each message
	// counts
	mu      sync.Mutex
	refused []int64 // numbers of messages that the server refused; guarded by mu
}

// slot counts the clients that have yet to receive a message. It includes the message's number, so that a
// late delivery is not credited to a later message.
type slot struct {
	state atomic.Uint64 // low 32 bits of the number << 32 | clients remaining
	sent  atomic.Int64  // nanoseconds
}

func newRoom(channel string, index, window int) *room {
	return &room{
		Room:    crowd.Room{Index: index, Channel: channel},
		slots:   make([]slot, max(1, window)),
		arrived: make(chan struct{}, 1),
	}
}

// beginMessage takes the next number for a message that is about to be sent.
func (r *room) beginMessage(now time.Duration) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	seq := r.Published.Load()
	s := &r.slots[seq%int64(len(r.slots))]
	s.sent.Store(int64(now))
	s.state.Store(uint64(uint32(seq))<<32 | uint64(r.members.Load()))
	r.Published.Store(seq + 1)
	return seq
}

// countDelivery counts a first delivery.
func (r *room) countDelivery(seq int64) {
	s := &r.slots[seq%int64(len(r.slots))]
	for {
		state := s.state.Load()
		if uint32(state>>32) != uint32(seq) || uint32(state) == 0 {
			return
		}
		if s.state.CompareAndSwap(state, state-1) {
			if uint32(state) == 1 {
				r.wakePublisher()
			}
			return
		}
	}
}

// removeMember removes a member and stops waiting for its outstanding deliveries.
func (r *room) removeMember(s *crowd.Seen) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.members.Add(-1)
	published := r.Published.Load()
	for seq := max(0, published-int64(len(r.slots))); seq < published; seq++ {
		if !s.Has(seq) {
			r.countDelivery(seq)
		}
	}
}

// countRefusal counts a message that the server did not take: nobody will get it.
func (r *room) countRefusal(seq int64) {
	r.mu.Lock()
	r.refused = append(r.refused, seq)
	r.mu.Unlock()
	s := &r.slots[seq%int64(len(r.slots))]
	for {
		state := s.state.Load()
		if uint32(state>>32) != uint32(seq) || s.state.CompareAndSwap(state, state&^(1<<32-1)) {
			break
		}
	}
	r.wakePublisher()
}

func (r *room) wakePublisher() {
	select {
	case r.arrived <- struct{}{}:
	default:
	}
}

// isDelivered reports whether a message has reached all clients, and when it was sent. Once its slot is reused,
// the message is forgotten and counts as delivered.
func (r *room) isDelivered(seq int64) (all bool, sent time.Duration) {
	s := &r.slots[seq%int64(len(r.slots))]
	state := s.state.Load()
	return uint32(state>>32) != uint32(seq) || uint32(state) == 0, time.Duration(s.sent.Load())
}

// countMissing counts what a client should have got and has not.
func (r *room) countMissing(s *crowd.Seen) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := r.Published.Load() - s.Count()
	for _, seq := range r.refused {
		if !s.Has(seq) {
			n--
		}
	}
	return n
}
