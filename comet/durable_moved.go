package comet

import (
	"errors"
	"sync"
	"time"

	"github.com/halleycomet/halley/comet/store"
)

// A comet is stranded from the start of a move of its log until it reaches the new store, which may take a restart. Its subscribers would miss what
// the restarted comets store there, and so could not move to them. The restarted comets therefore store nothing while a
// linked comet says that it is stranded, and the stranded comet stays in service.

// restartTime is how long a stranded comet holds up the others, from when the first of them has reached the new store.
// After that it steps back, like any comet without its store.
const restartTime = 15 * time.Minute

var errPeerStranded = errors.New("the log is moving or has moved, and durable channels wait until all comets have reached the new store")

// stranding is whether this comet is stranded. Its lock is a leaf.
type stranding struct {
	mu sync.Mutex
	// guarded by mu
	hasMoved bool      // it lasts until the store responds, because the old store may be stopped meanwhile
	since    time.Time // when another comet was first seen to reach the log, or zero
}

// noteCheck takes the result of a check of the store.
func (st *stranding) noteCheck(err error, isReachedByOthers bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.hasMoved = err != nil && (st.hasMoved || errors.Is(err, store.ErrMoved))
	if !st.hasMoved {
		st.since = time.Time{}
	} else if isReachedByOthers && st.since.IsZero() {
		st.since = time.Now()
	}
}

func (st *stranding) isStranded() bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.hasMoved && (st.since.IsZero() || time.Since(st.since) < restartTime)
}

// checkNoPeerIsStranded returns an error while appends have to wait.
func (d *durable) checkNoPeerIsStranded() error {
	log := d.journal.KnownIdentity().Log // empty just after the start, when the append would wait for the store
	d.peers.mu.RLock()
	defer d.peers.mu.RUnlock()
	for _, p := range d.peers.bySession {
		if p.Stranded && (log == "" || p.Log == log) {
			return errPeerStranded
		}
	}
	return nil
}
