package chaos

import (
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/internal/crowd"
)

// room is one channel, and what became of each message that was published to it.
type room struct {
	crowd.Room
	first, step time.Duration // when message 0 is due, and how far apart they are
	fates       []atomic.Uint32
	lastSession string // in which the previous message was sent; owned by the room's publisher
}

// What is known of a message.
const (
	fateConfirmed  uint32 = 1 << iota // the server confirmed it
	fateRefused                       // the server said that it did not take it
	fateReceived                      // a client has got it
	fateBatched                       // it was sent in one request with the room's previous message
	fateNewSession                    // its publisher sent the room's previous message in another session

	fateBits = iota // number of flag bits; the higher bits hold the publishing delay in milliseconds
)

// dueAt is when a message was to be published.
func (r *room) dueAt(seq int64) time.Duration { return r.first + time.Duration(seq)*r.step }

// firstDueFrom returns the number of the first message that is due at or after a time.
func (r *room) firstDueFrom(at time.Duration) int64 {
	if at <= r.first {
		return 0
	}
	return int64((at-r.first-1)/r.step) + 1
}

// markSent records that a message is about to be sent. A client may receive it immediately.
func (r *room) markSent(seq int64, now time.Duration) {
	r.fates[seq].Store(uint32(max(0, now-r.dueAt(seq))/time.Millisecond) << fateBits)
	r.Published.Store(seq + 1)
}

// sentAt is when a message was published: later than it was due if its publisher had no session.
func (r *room) sentAt(seq int64) time.Duration {
	return r.dueAt(seq) + time.Duration(r.fates[seq].Load()>>fateBits)*time.Millisecond
}

// addPublishOutcome adds to what is known of a message.
func (r *room) addPublishOutcome(seq int64, fate uint32) {
	if seq < 0 || seq >= int64(len(r.fates)) {
		return
	}
	if f := &r.fates[seq]; f.Load()&fate == 0 {
		f.Or(fate)
	}
}

// wasAccepted says whether the server has taken a message, as far as is known.
func (r *room) wasAccepted(seq int64) bool {
	return r.fates[seq].Load()&(fateConfirmed|fateReceived) != 0
}

// wereSentTogether reports whether the messages from first to last were in one request. Faye's server handles those
// concurrently, so their order says nothing.
func (r *room) wereSentTogether(first, last int64) bool {
	for seq := last; seq > first; seq-- {
		if r.fates[seq].Load()&fateBatched == 0 {
			return false
		}
	}
	return true
}

// wereSentInOneSession reports whether the publisher kept its session, and so its server, from message first to last.
func (r *room) wereSentInOneSession(first, last int64) bool {
	for seq := last; seq > first; seq-- {
		if r.fates[seq].Load()&fateNewSession != 0 {
			return false
		}
	}
	return true
}

// firstMissed returns the publishing time of the first taken message with a sequence number of at least from, if
// it was published before the given time.
func (r *room) firstMissed(from int64, before time.Duration) (time.Duration, bool) {
	for seq := from; seq < r.Published.Load() && r.sentAt(seq) < before; seq++ {
		if r.wasAccepted(seq) {
			return r.sentAt(seq), true
		}
	}
	return 0, false
}

// countReceivedBetween returns how many of the messages published between two times have reached a client.
func (r *room) countReceivedBetween(from, until time.Duration) (n int) {
	for seq := r.Published.Load() - 1; seq >= 0 && r.sentAt(seq) >= from; seq-- {
		if r.sentAt(seq) <= until && r.fates[seq].Load()&fateReceived != 0 {
			n++
		}
	}
	return n
}
