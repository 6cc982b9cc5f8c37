package comet

import (
	"context"
	"sync"
	"time"

	"github.com/halleycomet/halley/comet/internal/journal"
	"github.com/halleycomet/halley/comet/internal/move"
	"github.com/halleycomet/halley/internal/web/movewire"
)

// The state of one session's move, at either of its two comets. move_departure.go and move_arrival.go take it through its
// steps, each in one goroutine. The links only record what they receive, and wake that goroutine.

const (
	// moveTimeout limits the stretches of a move that cannot be repeated. It outlasts any pause that a comet survives.
	moveTimeout = 10 * time.Second
	// moveTick is how often a move that waits looks at what cannot wake it: the links, the store, calls and appends.
	moveTick = 10 * time.Millisecond
)

// moveStep is how far a move has come. Steps are taken in this order, except that a failed attempt leads from stepClaimed
// back to stepReleased. A move may fail in any step.
type moveStep uint8

const (
	// stepReleased: the old comet serves the session no more. It finishes what has begun, and waits for a claim.
	stepReleased moveStep = iota
	// stepClaimed: a new comet has claimed the session, and decides on the offer.
	stepClaimed
	// stepCutting: both comets get all of the session's messages, and divide them by the marks.
	stepCutting
	// stepHanded: the old comet has ended the session, and its state is on the way.
	stepHanded
)

// sessionMove is one comet's part in one move.
type sessionMove struct {
	// Fixed after construction.
	id      string // of the session
	arrives bool   // this is the new comet
	woken   chan struct{}
	done    chan struct{} // closed at the end

	mu sync.Mutex // a leaf
	// Guarded by mu.
	step    moveStep
	failure movewire.Reason
	isFinal bool     // the failure has ended the session, whatever its reason
	partner claimant // the other comet
	heard   map[move.Kind]*move.Message
	parts   map[move.Kind]*move.Assembly
	links   map[string]uint64 // the other comets; nil before stepCutting
	marked  map[string]bool   // the comets whose marks have come; "" is this one
	// lastEntry is the position of the last entry of the store that the old comet has fanned out to the session.
	lastEntry uint64
	// entries are those that the new comet holds back, until it learns where the old one has stopped.
	entries []*journal.Entry
	// attempts is used only at the old comet.
	attempts attempts
}

// claimant is the other comet of a move.
type claimant struct {
	id, tag string
	claim   uint64
}

func newSessionMove(id string, arrives bool) *sessionMove {
	mv := &sessionMove{
		id: id, arrives: arrives, woken: make(chan struct{}, 1), done: make(chan struct{}),
		heard: map[move.Kind]*move.Message{}, parts: map[move.Kind]*move.Assembly{}, marked: map[string]bool{},
	}
	if arrives {
		mv.step = stepClaimed
	}
	return mv
}

// wake has the move's goroutine look again. It may be called under any lock.
func (mv *sessionMove) wake() {
	select {
	case mv.woken <- struct{}{}:
	default:
	}
}

// update changes the move under its lock, and wakes its goroutine.
func (mv *sessionMove) update(change func()) {
	mv.mu.Lock()
	defer mv.mu.Unlock()
	change()
	mv.wake()
}

// holds reports whether a condition on the move is true, under its lock.
func (mv *sessionMove) holds(condition func() bool) bool {
	mv.mu.Lock()
	defer mv.mu.Unlock()
	return condition()
}

// fail makes the move fail. The first reason counts. It may be called under any lock.
func (mv *sessionMove) fail(why movewire.Reason) { mv.update(func() { mv.failLocked(why) }) }

func (mv *sessionMove) failLocked(why movewire.Reason) {
	if mv.failure == "" {
		mv.failure = why
		mv.wake()
	}
}

func (mv *sessionMove) failed() movewire.Reason {
	mv.mu.Lock()
	defer mv.mu.Unlock()
	return mv.failure
}

// failForGood is fail for a session that has to end, so that no further attempt follows.
func (mv *sessionMove) failForGood(why movewire.Reason) {
	mv.update(func() {
		mv.failLocked(why)
		mv.isFinal = true
	})
}

func (mv *sessionMove) hasEnded() bool {
	select {
	case <-mv.done:
		return true
	default:
		return false
	}
}

// await waits until isOver returns true, and otherwise says why the move has failed. It asks whenever the move is woken, and
// at each tick if that is not nil.
func (mv *sessionMove) await(ctx context.Context, tick <-chan time.Time, isOver func() bool) movewire.Reason {
	for {
		over := isOver()
		if why := mv.failed(); why != "" || over {
			return why
		}
		select {
		case <-mv.woken:
		case <-tick:
		case <-ctx.Done():
			return movewire.Timeout
		}
	}
}

// record keeps a message from the other comet of the move.
func (mv *sessionMove) record(from string, m *move.Message) {
	mv.update(func() {
		isOfEarlierAttempt := m.Claim != 0 && m.Claim != mv.partner.claim // Comets of 0.6 do not number Ready and Done.
		if from != mv.partner.id || isOfEarlierAttempt {
			return
		}
		mv.heard[m.Kind] = m
		if m.Kind != move.Offered && m.Kind != move.Handed {
			return
		}
		if mv.parts[m.Kind] == nil {
			mv.parts[m.Kind] = new(move.Assembly)
		}
		if !mv.parts[m.Kind].Add(m) {
			mv.failLocked(movewire.Link)
		}
	})
}

// message returns what the other comet has sent of a kind, or nil.
func (mv *sessionMove) message(kind move.Kind) *move.Message {
	mv.mu.Lock()
	defer mv.mu.Unlock()
	return mv.heard[kind]
}

// whole returns the offer or the state, or nil until all of it has come.
func (mv *sessionMove) whole(kind move.Kind) []byte {
	mv.mu.Lock()
	defer mv.mu.Unlock()
	if parts := mv.parts[kind]; parts != nil {
		return parts.Whole()
	}
	return nil
}

// noteMark records the mark of a comet.
func (mv *sessionMove) noteMark(origin string) { mv.update(func() { mv.marked[origin] = true }) }

// hasAllMarks reports whether this comet and all others have sent their marks.
func (mv *sessionMove) hasAllMarks() bool {
	mv.mu.Lock()
	defer mv.mu.Unlock()
	for id := range mv.links {
		if !mv.marked[id] {
			return false
		}
	}
	return mv.marked[""]
}

// takes reports whether a message from a comet belongs into this comet's queue of the session. A comet that has joined since
// the move began sends no mark, so its messages cannot be divided.
func (mv *sessionMove) takes(origin string) bool {
	mv.mu.Lock()
	defer mv.mu.Unlock()
	if _, isKnown := mv.links[origin]; !isKnown && origin != "" && mv.links != nil {
		mv.failLocked(movewire.Link)
	}
	return mv.marked[origin] == mv.arrives
}

// takesEntry is takes for an entry of the store. The store's mark is a position, which the old comet names at the end.
func (mv *sessionMove) takesEntry(e *journal.Entry, limit int) bool {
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

// takesBroadcast reports whether a broadcast belongs into this comet's queue of the session. The channels' lock is held.
func (s *session) takesBroadcast(to *audience) bool {
	mv := s.move.Load()
	switch {
	case mv == nil:
		return true
	case to.entry != nil:
		return mv.takesEntry(to.entry, usualQueueLength)
	}
	return mv.takes(to.origin)
}

func (s *session) isMoving() bool { return s.move.Load() != nil }
