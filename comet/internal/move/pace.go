package move

import (
	"sync"
	"time"
)

const (
	// A pace allows firstLimit moves at once in the beginning, and later between minLimit and maxLimit. Without minLimit, moves that
	// hang would hold up all others. A small backend is protected where it is asked (comet/backend/lane_gate.go).
	minLimit, firstLimit, maxLimit = 8, 16, 256
	// promptTime is the time within which a move has to end to show that the comets could do more.
	promptTime = 2 * time.Second
	// overdueTime is the time after which a move counts as failed, and no longer keeps others waiting.
	overdueTime = 3 * time.Second
)

// Pace says how many moves may be under way at once. Each prompt move allows one more, and a failure halves the number.
type Pace struct {
	freed chan struct{}

	mu sync.Mutex // a leaf
	// Guarded by mu.
	limit    int
	underWay int
	halvings int
}

// NewPace returns a pace that allows a few moves.
func NewPace() *Pace { return &Pace{freed: make(chan struct{}, 1), limit: firstLimit} }

// HasRoom reports whether another move may begin.
func (p *Pace) HasRoom() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.underWay < p.limit
}

// Freed gets a token when HasRoom may have become true. It is for a single receiver.
func (p *Pace) Freed() <-chan struct{} { return p.freed }

// place is one move's part of a Pace. A nil *place is that of a move which somebody else paces.
type place struct {
	pace     *Pace
	began    time.Time
	halvings int // as at the beginning
	number   int // how many moves were under way at the beginning, with this one

	// Guarded by the pace.
	overdue  *time.Timer
	hasEnded bool
}

// begin counts a move, whether or not there is room. A nil *Pace returns nil.
func (p *Pace) begin() *place {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.underWay++
	pl := &place{pace: p, began: time.Now(), halvings: p.halvings, number: p.underWay}
	pl.overdue = time.AfterFunc(overdueTime, pl.fail)
	return pl
}

// end frees the place of a move that costs no more work. Only the first call of end or fail counts.
func (pl *place) end() { pl.free(false) }

// fail frees the place of a move that has met trouble.
func (pl *place) fail() { pl.free(true) }

func (pl *place) free(hasFailed bool) {
	if pl == nil {
		return
	}
	p := pl.pace
	p.mu.Lock()
	defer p.mu.Unlock()
	if pl.hasEnded {
		return
	}
	isLimitInUse := 2*max(p.underWay, pl.number) >= p.limit
	switch {
	case pl.halvings != p.halvings: // It began under a limit that has been corrected already.
	case hasFailed:
		p.limit = max(p.limit/2, minLimit)
		p.halvings++
	case isLimitInUse && time.Since(pl.began) <= promptTime:
		p.limit = min(p.limit+1, maxLimit)
	}
	pl.hasEnded = true
	pl.overdue.Stop()
	p.underWay--
	select {
	case p.freed <- struct{}{}:
	default:
	}
}
