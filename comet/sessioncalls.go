package comet

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/halleycomet/halley/bayeux"
)

// calls tracks a session's running remote calls. Its lock is a leaf.
type calls struct {
	mu sync.Mutex
	// guarded by mu
	ended   bool
	running map[*runningCall]struct{}
	closes  time.Time // during a drain, when no more calls are taken, or a busy caller would never move
	onIdle  func()    // called once, when the last one has ended
}

type runningCall struct {
	cancel context.CancelFunc
	answer func(result any, err error) // only the first counts
}

// beginCall counts a call, or says why not. A client that was told to move would not get the result.
func (s *session) beginCall(call *runningCall) bayeux.Error {
	c := &s.extra().calls
	s.mu.Lock()
	defer s.mu.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.drain == drainDue && c.closes.IsZero() {
		c.closes = time.Now().Add(drainGrace)
	}
	switch {
	case s.drain == drainDone:
		return bayeux.ErrorSessionUnknown
	case c.ended, len(c.running) >= s.srv.cfg.MaxSessionCalls, s.drain == drainDue && time.Now().After(c.closes):
		return bayeux.ErrorTooManyCalls
	case c.running == nil:
		c.running = make(map[*runningCall]struct{})
	}
	c.running[call] = struct{}{}
	return ""
}

func (c *calls) end(call *runningCall) {
	var then func()
	c.mu.Lock()
	delete(c.running, call)
	if len(c.running) == 0 {
		then, c.onIdle = c.onIdle, nil
	}
	c.mu.Unlock()
	if then != nil {
		then()
	}
}

// cancel cancels all running calls, whose results are no longer wanted.
func (c *calls) cancel() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ended = true
	for call := range c.running {
		call.cancel()
	}
}

// runningCalls returns the calls that have not returned.
func (s *session) runningCalls() []*runningCall {
	x := s.extras.Load()
	if x == nil {
		return nil
	}
	x.calls.mu.Lock()
	defer x.calls.mu.Unlock()
	return slices.Collect(maps.Keys(x.calls.running))
}

func (s *session) hasCalls() bool { return len(s.runningCalls()) > 0 }

// afterCalls calls f as soon as no call is running. It replaces an earlier f that still waits.
func (s *session) afterCalls(f func()) {
	c := &s.extra().calls
	c.mu.Lock()
	idle := len(c.running) == 0
	if !idle {
		c.onIdle = f
	}
	c.mu.Unlock()
	if idle {
		f()
	}
}

// failCalls tells the client that it will get no results. The calls go on.
func (s *session) failCalls() {
	for _, call := range s.runningCalls() {
		call.answer(nil, errCallTimeout)
	}
}
