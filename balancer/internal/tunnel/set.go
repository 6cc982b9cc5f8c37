package tunnel

import (
	"context"
	"sync"
	"time"
)

// Ending has the methods needed to end a tunnel. None of them blocks.
type Ending interface {
	// Shut ends the tunnel now, with a close frame unless the stream is in the middle of a frame.
	Shut(why End)
	// Ask closes the tunnel gracefully.
	Ask(why End)
	// Asked tells whether Ask was called, and why.
	Asked() End
	// Opened returns when the tunnel was opened.
	Opened() time.Time
}

// Set holds the tunnels to one comet, or to all comets.
type Set struct {
	mu sync.Mutex
	// Guarded by mu.
	set map[Ending]struct{}
}

// NewSet returns an empty set.
func NewSet() *Set { return &Set{set: make(map[Ending]struct{})} }

// Add registers a tunnel until Remove is called.
func (s *Set) Add(t Ending) {
	s.mu.Lock()
	s.set[t] = struct{}{}
	s.mu.Unlock()
}

// Remove is called when a tunnel has ended.
func (s *Set) Remove(t Ending) {
	s.mu.Lock()
	delete(s.set, t)
	s.mu.Unlock()
}

// CloseAll shuts every tunnel at once.
func (s *Set) CloseAll(why End) {
	for _, t := range s.All() {
		t.Shut(why)
	}
}

// closeStep is the interval at which CloseOver checks the tunnels.
const closeStep = 20 * time.Millisecond

// closeGrace is how long CloseOver waits for slow tunnels after its window: time for the comet to
// answer, and for the client to read the answer.
const closeGrace = 2 * answerTime

// CloseOver closes all tunnels gracefully, spread evenly over nine tenths of window, including tunnels
// added meanwhile. A tunnel is not asked to close until it has been open for age. Tunnels still open
// after window + age + closeGrace are shut.
//
// CloseOver waits for the tunnels to end. If ctx ends first, it leaves the remaining ones alone.
// Spreading the closes keeps the reconnect rate bearable: about the number of tunnels divided by
// window.
func (s *Set) CloseOver(ctx context.Context, why End, window, age time.Duration) {
	began := time.Now()
	end := began.Add(window + age + closeGrace)
	tick := time.NewTicker(closeStep)
	defer tick.Stop()
	due := 0.0 // tunnels whose turn has come
	for last := began; ; {
		now := time.Now()
		left := s.filter(func(t Ending) bool { return t.Asked() == None && now.Sub(t.Opened()) >= age })
		due += share(len(left), now.Sub(last), began.Add(window-window/10).Sub(last))
		last = now
		for ; due >= 1 && len(left) > 0; due-- {
			left[0].Ask(why)
			left = left[1:]
		}
		if s.Len() == 0 {
			return
		}
		if !now.Before(end) {
			s.CloseAll(why)
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// share returns how many of n tunnels are due after the duration passed, if all n are spread over the
// duration there.
func share(n int, passed, there time.Duration) float64 {
	if there <= passed {
		return float64(n)
	}
	return float64(n) * float64(passed) / float64(there)
}

func (s *Set) filter(which func(Ending) bool) []Ending {
	s.mu.Lock()
	defer s.mu.Unlock()
	some := make([]Ending, 0, len(s.set))
	for t := range s.set {
		if which(t) {
			some = append(some, t)
		}
	}
	return some
}

// All returns the tunnels, in no order.
func (s *Set) All() []Ending { return s.filter(func(Ending) bool { return true }) }

// Has reports whether t is still in the set.
func (s *Set) Has(t Ending) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, ok := s.set[t]
	return ok
}

// Len returns the number of tunnels.
func (s *Set) Len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.set)
}
