package sessions

import (
	"hash/maphash"
	"sync/atomic"
)

// Ended holds the clientId hashes of sessions that the balancer has ended, until their next poll is told
// so. A session is ended when one of its subscribes is refused: clients do not retry a subscribe within a
// session, and would miss all its messages. After a new handshake the application subscribes again.
//
// This is rare, so the table is small. A session whose entry is overwritten continues without its
// subscription.
type Ended struct {
	slots [256]atomic.Uint64
	used  atomic.Int64 // number of occupied slots
}

var endedSeed = maphash.MakeSeed()

func (e *Ended) slotOf(clientID string) (*atomic.Uint64, uint64) {
	h := maphash.String(endedSeed, clientID) | 1 // 0 is a free slot
	return &e.slots[h>>32%uint64(len(e.slots))], h
}

// Add records that the session was ended.
func (e *Ended) Add(clientID string) {
	if slot, h := e.slotOf(clientID); slot.Swap(h) == 0 {
		e.used.Add(1)
	}
}

// Has reports whether the session was ended.
func (e *Ended) Has(clientID string) bool {
	if e.used.Load() == 0 {
		return false
	}
	slot, h := e.slotOf(clientID)
	return slot.Load() == h
}

// Take is like Has, but also removes the session.
func (e *Ended) Take(clientID string) bool {
	if !e.Has(clientID) {
		return false
	}
	slot, h := e.slotOf(clientID)
	if !slot.CompareAndSwap(h, 0) {
		return false
	}
	e.used.Add(-1)
	return true
}
