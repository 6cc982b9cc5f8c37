package journal

import (
	"context"
	"sync"
)

const (
	// MaxSearches is how many searches one owner may have under way. They run one after the other.
	MaxSearches = 4
	// gateWidth is how many owners' searches run at once.
	gateWidth = 4
)

// Gate limits the searches that clients ask for.
type Gate struct {
	running chan struct{} // holds a token for each

	mu      sync.Mutex
	byOwner map[any]*searches // guarded by mu
}

// searches are those of one owner.
type searches struct {
	admitted int           // guarded by Gate.mu
	running  chan struct{} // holds a token while one runs, or waits for other owners
}

func newGate() *Gate {
	return &Gate{running: make(chan struct{}, gateWidth), byOwner: map[any]*searches{}}
}

// Admit counts a search until Release, or returns false if its owner has too many.
func (g *Gate) Admit(owner any) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	own := g.byOwner[owner]
	if own == nil {
		own = &searches{running: make(chan struct{}, 1)}
		g.byOwner[owner] = own
	}
	if own.admitted == MaxSearches {
		return false
	}
	own.admitted++
	return true
}

// Release undoes Admit.
func (g *Gate) Release(owner any) {
	g.mu.Lock()
	defer g.mu.Unlock()
	own := g.byOwner[owner]
	own.admitted--
	if own.admitted == 0 {
		delete(g.byOwner, owner)
	}
}

// Run calls an admitted search in its turn, unless ctx ends first.
func (g *Gate) Run(ctx context.Context, owner any, search func() error) error {
	g.mu.Lock()
	own := g.byOwner[owner]
	g.mu.Unlock()
	return withToken(ctx, own.running, func() error { return withToken(ctx, g.running, search) })
}

func withToken(ctx context.Context, tokens chan struct{}, f func() error) error {
	select {
	case tokens <- struct{}{}:
		defer func() { <-tokens }()
		return f()
	case <-ctx.Done():
		return ctx.Err()
	}
}
