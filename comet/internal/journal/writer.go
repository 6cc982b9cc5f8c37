package journal

import (
	"context"
	"fmt"
	"time"

	"github.com/halleycomet/halley/comet/store"
)

// appendTime is the least time that an append is begun with. Behind a publisher that is faster than the store, each would
// otherwise begin just before its deadline: none would be confirmed, and those given up would swamp the store.
const appendTime = 500 * time.Millisecond

// Store returns the journal's store, for those who append to it.
func (j *Journal) Store() store.Store { return writer{j.cfg.Store, j} }

type writer struct {
	store.Store
	journal *Journal
}

// Append declares the channels first, unless the journal has. What is appended before that cannot be read back.
func (w writer) Append(ctx context.Context, key string, r store.Record) (uint64, error) {
	if w.journal.Head() == 0 {
		if err := w.journal.coverage.syncWithStore(ctx); err != nil {
			return 0, fmt.Errorf("%w: %w", store.ErrRefused, err)
		}
	}
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < appendTime {
		return 0, fmt.Errorf("%w: it has waited too long for earlier ones", store.ErrRefused)
	}
	return w.Store.Append(ctx, key, r)
}
