package journal

import (
	"context"
	"sync"
)

const (
	// MaxSearches is how many searches one owner may have under way.
	MaxSearches = 4
	// gateWidth is how many of all owners' run at once.
	gateWidth = 4
)

// Gate limits the searches that clients ask for.
type Gate struct {
	running chan struct{} // holds a token for each

	mu      sync.Mutex
	byOwner map[any]int // guarded by mu
}

func newGate() *Gate { return &Gate{running: make(chan struct{}, gateWidth), byOwner: map[any]int{}} }

// Admit counts a search until Release, or returns false if its owner has too many.
func (g *Gate) Admit(owner any) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.byOwner[owner] == MaxSearches {
		return false
	}
	g.byOwner[owner]++
	return true
}

// Release undoes Admit.
func (g *Gate) Release(owner any) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.byOwner[owner]--
	if g.byOwner[owner] == 0 {
		delete(g.byOwner, owner)
	}
}

// Run calls search in its turn, unless ctx ends first.
func (g *Gate) Run(ctx context.Context, search func() error) error {
	select {
	case g.running <- struct{}{}:
		defer func() { <-g.running }()
		return search()
	case <-ctx.Done():
		return ctx.Err()
	}
}
