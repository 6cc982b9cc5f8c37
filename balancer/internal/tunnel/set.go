package tunnel

import (
	"context"
	"sync"
	"time"
)

// Closer has the methods needed to end a tunnel. None of them blocks.
type Closer interface {
	// CloseNow ends the tunnel now, with a close frame unless the stream is in the middle of a frame.
	CloseNow(why CloseReason)
	// CloseGracefully closes the tunnel gracefully.
	CloseGracefully(why CloseReason)
	// GracefulReason tells whether CloseGracefully was called, and why.
	GracefulReason() CloseReason
	// Opened returns when the tunnel was opened.
	Opened() time.Time
}

// Set holds the tunnels to one comet, or to all comets.
type Set struct {
	mu sync.Mutex
	// Guarded by mu.
	set map[Closer]struct{}
}

// NewSet returns an empty set.
func NewSet() *Set { return &Set{set: make(map[Closer]struct{})} }

// Add registers a tunnel until Remove is called.
func (s *Set) Add(t Closer) {
	s.mu.Lock()
	s.set[t] = struct{}{}
	s.mu.Unlock()
}

// Remove is called when a tunnel has ended.
func (s *Set) Remove(t Closer) {
	s.mu.Lock()
	delete(s.set, t)
	s.mu.Unlock()
}

// CloseAll shuts every tunnel at once.
func (s *Set) CloseAll(why CloseReason) {
	for _, t := range s.All() {
		t.CloseNow(why)
	}
}

// closeStep is the interval at which CloseGradually checks the tunnels.
const closeStep = 20 * time.Millisecond

// closeGrace is how long CloseGradually waits for slow tunnels after its window: time for the comet to
// answer, and for the client to read the answer.
const closeGrace = 2 * answerTime

// CloseGradually closes all tunnels gracefully, spread evenly over nine tenths of window, including tunnels
// added meanwhile. A tunnel is not asked to close until it has been open for age. Tunnels still open
// after window + age + closeGrace are shut, except in a stop, where slow clients have until ctx ends.
//
// CloseGradually waits for the tunnels to end. If ctx ends first, it leaves the remaining ones alone.
// Spreading the closes keeps the reconnect rate bearable: about the number of tunnels divided by
// window.
func (s *Set) CloseGradually(ctx context.Context, why CloseReason, window, age time.Duration) {
	began := time.Now()
	end := began.Add(window + age + closeGrace)
	tick := time.NewTicker(closeStep)
	defer tick.Stop()
	due := 0.0 // tunnels whose turn has come
	for last := began; ; {
		now := time.Now()
		left := s.filter(func(t Closer) bool { return t.GracefulReason() == None && now.Sub(t.Opened()) >= age })
		due += numDue(len(left), now.Sub(last), began.Add(window-window/10).Sub(last))
		last = now
		for ; due >= 1 && len(left) > 0; due-- {
			left[0].CloseGracefully(why)
			left = left[1:]
		}
		if s.Len() == 0 {
			return
		}
		if why != Stopping && !now.Before(end) {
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

// numDue returns how many of n tunnels are due after the duration passed, if all n are spread over the
// duration total.
func numDue(n int, passed, total time.Duration) float64 {
	if total <= passed {
		return float64(n)
	}
	return float64(n) * float64(passed) / float64(total)
}

func (s *Set) filter(which func(Closer) bool) []Closer {
	s.mu.Lock()
	defer s.mu.Unlock()
	some := make([]Closer, 0, len(s.set))
	for t := range s.set {
		if which(t) {
			some = append(some, t)
		}
	}
	return some
}

// All returns the tunnels, in no order.
func (s *Set) All() []Closer { return s.filter(func(Closer) bool { return true }) }

// Has reports whether t is still in the set.
func (s *Set) Has(t Closer) bool {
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
