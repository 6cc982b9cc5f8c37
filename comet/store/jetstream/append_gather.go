package jetstream

import (
	"context"
	"slices"
	"sync"

	"github.com/nats-io/nats.go"

	"github.com/halleycomet/halley/internal/store/gather"
	"github.com/halleycomet/halley/internal/store/natslog"
)

// run is what one caller wants appended, in order.
type run struct {
	messages []*nats.Msg
	size     gather.Size
}

// turn is what has become of a run.
type turn struct {
	// alone is set if there were too few messages for a batch. The caller sends its first one itself, and calls alone
	// after its first attempt. Further calls do nothing.
	alone func()

	first  uint64 // the position of the run's first message, unless the batch has failed
	err    error
	shared bool // the batch had other runs too
}

// waiter is a caller of await.
type waiter struct {
	run
	limits batchLimits
	send   func([]*nats.Msg) (first uint64, err error)
	turn   chan turn
}

// gatherer forms batches without a timer. While there are few messages, each goes at once. Once there are enough for a
// batch, they wait until those under way are answered, and then go together.
//
// Callers that come back at once would so settle into two groups that take turns. Where a batch is costly, one message
// therefore goes alone after each shared batch, and meanwhile the groups merge.
type gatherer struct {
	mu sync.Mutex
	// guarded by mu
	waiters           []*waiter
	waiting, underWay int // messages
	// crowded outlasts an answer, since the callers that it releases are about to come back.
	crowded bool
	merging bool // the next message goes alone
}

// await returns when the run has been sent in a batch, or is to go alone, or ctx ends.
func (g *gatherer) await(ctx context.Context, r run, limits batchLimits, send func([]*nats.Msg) (uint64, error)) turn {
	if ctx.Err() != nil {
		return turn{err: natslog.ErrNotSent}
	}
	w := &waiter{r, limits, send, make(chan turn, 1)}
	g.mu.Lock()
	g.waiters, g.waiting = append(g.waiters, w), g.waiting+len(r.messages)
	g.crowded = g.crowded || g.underWay+g.waiting >= limits.fewest
	g.dispatchLocked()
	g.mu.Unlock()
	select {
	case t := <-w.turn:
		return t
	case <-ctx.Done():
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if i := slices.Index(g.waiters, w); i >= 0 {
		g.waiters, g.waiting = slices.Delete(g.waiters, i, i+1), g.waiting-len(r.messages)
		return turn{err: natslog.ErrNotSent}
	}
	select {
	case t := <-w.turn:
		return t
	default:
		return turn{err: ctx.Err()} // its batch is under way
	}
}

func (g *gatherer) dispatchLocked() {
	if len(g.waiters) == 0 || (g.crowded && g.underWay > 0) {
		return
	}
	limits, total, n := g.waiters[0].limits, g.waiters[0].size, 1
	alone := g.merging && total.Messages == 1
	for ; !alone && n < len(g.waiters) && limits.allow(total.Plus(g.waiters[n].size)); n++ {
		total = total.Plus(g.waiters[n].size)
	}
	group := g.waiters[:n]
	g.waiters, g.waiting = slices.Clone(g.waiters[n:]), g.waiting-total.Messages
	g.merging = total.Messages >= limits.fewest && n > 1 && limits.fewest == natslog.MinBatchAlone
	if total.Messages >= limits.fewest {
		g.underWay += total.Messages
		go g.sendGroup(group) // no caller's context may end it
		return
	}
	g.underWay += n
	for _, w := range group {
		w.turn <- turn{alone: sync.OnceFunc(func() { g.finishAttempt(1, limits) })}
	}
}

func (g *gatherer) sendGroup(group []*waiter) {
	var messages []*nats.Msg
	for _, w := range group {
		messages = append(messages, w.messages...)
	}
	first, err := group[0].send(messages)
	g.finishAttempt(len(messages), group[0].limits)
	for _, w := range group {
		w.turn <- turn{first: first, err: err, shared: len(group) > 1}
		first += uint64(len(w.messages))
	}
}

func (g *gatherer) finishAttempt(messages int, limits batchLimits) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.crowded = g.underWay+g.waiting >= limits.fewest
	g.underWay -= messages
	g.dispatchLocked()
}
