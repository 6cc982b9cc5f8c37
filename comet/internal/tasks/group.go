package tasks

import "sync"

// Group runs functions on a bounded number of goroutines, and starts none after Close.
type Group struct {
	limit int // fixed after construction; 0: none

	mu sync.Mutex
	// guarded by mu
	working int
	ended   bool
	idle    chan struct{} // closed once ended is set and all goroutines have returned
}

// NewGroup returns a group of at most limit goroutines, or of any number if limit is 0.
func NewGroup(limit int) *Group {
	return &Group{limit: limit, idle: make(chan struct{})}
}

// Go runs f in a goroutine. It returns false if the limit is reached or Close has been called.
func (g *Group) Go(f func()) bool {
	if !g.Enter() {
		return false
	}
	go func() {
		defer g.Exit()
		f()
	}()
	return true
}

// Enter counts the calling goroutine until it calls Exit. It returns false as Go does.
func (g *Group) Enter() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.ended || (g.limit > 0 && g.working >= g.limit) {
		return false
	}
	g.working++
	return true
}

// Exit undoes a successful Enter.
func (g *Group) Exit() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.working--
	if g.working == 0 && g.ended {
		close(g.idle)
	}
}

// Busy reports whether a goroutine is running.
func (g *Group) Busy() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.working > 0
}

// Close prevents new goroutines, and returns a channel that is closed when the running ones have
// returned.
func (g *Group) Close() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.ended {
		g.ended = true
		if g.working == 0 {
			close(g.idle)
		}
	}
	return g.idle
}
