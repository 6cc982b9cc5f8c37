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

// AppendBatch appends as [store.Batcher] does, also to a store that takes one record at a time. It declares the channels
// first, unless the journal has. What is appended before that cannot be read back.
func (j *Journal) AppendBatch(ctx context.Context, entries []store.Entry) (positions []uint64, inDoubt int, err error) {
	if j.Head() == 0 {
		if err := j.coverage.syncWithStore(ctx); err != nil {
			return nil, 0, fmt.Errorf("%w: %w", store.ErrRefused, err)
		}
	}
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < appendTime {
		return nil, 0, fmt.Errorf("%w: it has waited too long for earlier ones", store.ErrRefused)
	}
	if batcher, ok := j.cfg.Store.(store.Batcher); ok {
		return batcher.AppendBatch(ctx, entries)
	}
	position, err := j.cfg.Store.Append(ctx, entries[0].Key, entries[0].Record)
	if err != nil {
		return nil, 0, err
	}
	return []uint64{position}, 0, nil
}

// Store returns the journal's store, for those who read it.
func (j *Journal) Store() store.Store { return j.cfg.Store }
