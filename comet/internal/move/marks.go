package move

import (
	"github.com/halleycomet/halley/comet/internal/journal"
	"github.com/halleycomet/halley/internal/web/movewire"
)

// This file divides a session's messages between its two comets.

func noteMark(session Session, origin string) {
	if session == nil {
		return
	}
	if mv := session.Move(); mv != nil {
		mv.noteMark(origin)
	}
}

// sendMarks sends this comet's mark to the old and the new comet of a move, between two messages of its own.
func (m *Mover) sendMarks(own Session, id string, to ...string) {
	peers := m.owner.Peers()
	var linked []Peer
	for _, id := range to {
		if peer := peers[id]; peer != nil {
			linked = append(linked, peer)
		}
	}
	m.putMarks(own, &message{Kind: kindMark, Session: id}, linked)
}

// putMarks queues a mark for other comets, and notes it in this comet's own session, if there is one.
func (m *Mover) putMarks(own Session, mark *message, to []Peer) (awaitEarlierSends func()) {
	return m.owner.SendMark(encode(mark), to, func() { noteMark(own, "") })
}

// noteMark records the mark of a comet.
func (mv *Move) noteMark(origin string) { mv.update(func() { mv.marked[origin] = true }) }

// hasAllMarks reports whether this comet and all others have sent their marks.
func (mv *Move) hasAllMarks() bool {
	mv.mu.Lock()
	defer mv.mu.Unlock()
	for id := range mv.links {
		if !mv.marked[id] {
			return false
		}
	}
	return mv.marked[""]
}

// Takes reports whether a message from a comet belongs into this comet's queue of the session. An empty origin is this comet.
// One that has joined since the move began sends no mark, so its messages cannot be divided.
func (mv *Move) Takes(origin string) bool {
	mv.mu.Lock()
	defer mv.mu.Unlock()
	if _, isKnown := mv.links[origin]; !isKnown && origin != "" && mv.links != nil {
		mv.failLocked(movewire.Link)
	}
	return mv.marked[origin] == mv.arrives
}

// TakesEntry is Takes for an entry of the store. The store's mark is a position, which the old comet names at the end. Until then,
// the new comet holds back up to limit entries.
func (mv *Move) TakesEntry(e *journal.Entry, limit int) bool {
	mv.mu.Lock()
	defer mv.mu.Unlock()
	switch {
	case !mv.arrives:
		mv.lastEntry = e.Position
		return true
	case mv.step < stepCutting:
	case len(mv.entries) < limit:
		mv.entries = append(mv.entries, e)
	default:
		mv.failLocked(movewire.Overload)
	}
	return false
}

// LastEntry returns the position of the last entry of the store that the old comet has fanned out to the session.
func (mv *Move) LastEntry() uint64 {
	mv.mu.Lock()
	defer mv.mu.Unlock()
	return mv.lastEntry
}

// HeldEntries returns the entries of the store that the new comet has held back.
func (mv *Move) HeldEntries() []*journal.Entry {
	mv.mu.Lock()
	defer mv.mu.Unlock()
	return mv.entries
}

// storeHead returns the position of the last entry whose fan-out may have begun, or 0 if the offered session gets none.
func (m *Mover) storeHead(offer *Offer) uint64 {
	if offer.Store == nil {
		return 0
	}
	return m.cfg.Journal.BeforeSkip(m.cfg.Journal.Head())
}

// hasDeliveredFromStore reports whether all entries up to a position have been fanned out.
func (m *Mover) hasDeliveredFromStore(position uint64) bool {
	return position == 0 || (m.cfg.Journal != nil && m.cfg.Journal.Delivered() >= m.cfg.Journal.BeforeSkip(position))
}
