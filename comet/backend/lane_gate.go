package backend

import (
	"container/list"
	"context"
	"sync"
)

// gate lets one request of a class at a time wait for the lane's next free place. Its zero value is open.
type gate struct {
	mu sync.Mutex // a leaf
	// Guarded by mu.
	isTaken bool
	waiting list.List // Each has a channel, which is closed when its request has the gate.
}

// enter reports whether the request has got the gate before ctx ended. With goesFirst, it passes all that are waiting.
func (g *gate) enter(ctx context.Context, goesFirst bool) bool {
	g.mu.Lock()
	if !g.isTaken {
		g.isTaken = true
		g.mu.Unlock()
		return true
	}
	granted := make(chan struct{})
	own := g.waiting.PushBack(granted)
	if goesFirst {
		g.waiting.MoveToFront(own)
	}
	g.mu.Unlock()

	select {
	case <-granted:
	case <-ctx.Done():
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	select {
	case <-granted:
		return true
	default:
		g.waiting.Remove(own)
		return false
	}
}

func (g *gate) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	next := g.waiting.Front()
	if next == nil {
		g.isTaken = false
		return
	}
	close(g.waiting.Remove(next).(chan struct{}))
}

// series is the questions of a moving session, which are of use only if all are answered within a few seconds. If many series
// took turns at a small backend, all would finish late. So a series keeps the gate from one question to the next, until its
// party's share is full. And the newest series goes first, because it has the most time left.
type series struct {
	gate *gate // This is nil unless the series has it.
}

// leaveGate must follow the last question. It does nothing for a nil *series.
func (s *series) leaveGate() {
	if s != nil && s.gate != nil {
		s.gate.leave()
		s.gate = nil
	}
}

// passGate waits at a gate, and then for a place in the lane. of is nil for a request that is not part of a series.
func (l *lane) passGate(ctx context.Context, g *gate, of *series) bool {
	hasGate := of != nil && of.gate != nil
	if !hasGate && !g.enter(ctx, of != nil) {
		return false
	}
	if of == nil {
		defer g.leave()
	} else {
		of.gate = g
	}
	return takePlace(ctx, l.running)
}

func takePlace(ctx context.Context, places chan<- struct{}) bool {
	select {
	case places <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}
