package proc

import (
	"sync"
	"testing"
)

// Group runs subtests side by side within the slot of their test. It is for subtests that mostly wait, or that share a
// process, such as a browser. That process falls behind if it has too many clients, so only some run at a time.
type Group struct {
	t       *testing.T
	turns   chan struct{}
	running sync.WaitGroup
}

// NewGroup takes a slot for the test, which must call [Group.Wait] before it returns.
func NewGroup(t *testing.T, atOnce int) *Group {
	t.Helper()
	TakeSlot(t)
	return &Group{t: t, turns: make(chan struct{}, atOnce)}
}

// Run starts a subtest when it is its turn. The subtest must not call t.Parallel.
func (g *Group) Run(name string, test func(*testing.T)) {
	g.turns <- struct{}{}
	g.running.Go(func() {
		defer func() { <-g.turns }()
		g.t.Run(name, test)
	})
}

// Wait returns when all subtests have ended.
func (g *Group) Wait() { g.running.Wait() }
