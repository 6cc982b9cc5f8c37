package journal

import (
	"context"
	"crypto/rand"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet/store"
)

// fillerChannel has the records that only move the end of the log, so that a position from before a change of the
// coverage differs from one after it. No release delivers them.
const fillerChannel = "/meta/unkept"

// Coverage keeps the store's [store.Coverage] true, and knows it for this comet's channels.
//
// A comet adds its patterns, and leaves those of others alone until a message on one of them was not kept. Then the
// pattern begins anew at the end of the log, or is removed if this comet does not keep it. The store may lose a change,
// so each one is checked again every second.
type Coverage struct {
	store    store.Store
	channels []string
	wake     chan struct{} // something has become pending
	syncing  chan struct{} // holds a token during syncWithStore, which owns the next two fields
	log      string
	noted    map[string]uint64 // for a pattern, the position before which this comet has found it incomplete

	mu sync.RWMutex
	// guarded by mu
	own     store.Coverage  // for channels; nil until the store has answered
	first   bool            // this comet was the first to give the log a coverage
	seen    []string        // channels, and all patterns that the store has had
	pending map[string]bool // patterns with a message that was not kept; false while syncWithStore notes that
}

// allOthers is pending for the patterns of other comets, while they are not known.
const allOthers = ""

// NewCoverage returns the coverage of a comet with these durable channels, which may be none.
func NewCoverage(s store.Store, channels []string) *Coverage {
	return &Coverage{
		store: s, channels: channels, seen: slices.Clone(channels), pending: map[string]bool{},
		wake: make(chan struct{}, 1), syncing: make(chan struct{}, 1),
	}
}

// Since returns the oldest position from which the log has all of a subscription's durable messages.
func (c *Coverage) Since(name string) uint64 {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.own.Since(name)
}

// Lacks reports whether a subscription may have had a message after a position that was not kept. Unlike Since, it
// includes what the store has not been told yet.
func (c *Coverage) Lacks(name string, position uint64) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	for pattern := range c.pending {
		if c.isOwnPattern(pattern) && overlap(pattern, name) {
			return true
		}
	}
	return position < c.own.Since(name)
}

// First reports whether no channel was durable before this comet reached the store.
func (c *Coverage) First() bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.first
}

// NoteUnkept says that a message on a channel, or any that match a pattern, went past the store. It does not wait.
func (c *Coverage) NoteUnkept(name string) {
	if _, ok := c.store.(store.Shared); !ok {
		return
	}
	var due []string
	c.mu.RLock()
	for _, pattern := range c.seen {
		if overlap(pattern, name) && !c.pending[pattern] {
			due = append(due, pattern)
		}
	}
	if c.own == nil && !c.pending[allOthers] {
		due = append(due, allOthers)
	}
	c.mu.RUnlock()
	if len(due) == 0 {
		return
	}
	c.mu.Lock()
	for _, pattern := range due {
		c.pending[pattern] = true
	}
	c.mu.Unlock()
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

func overlap(a, b string) bool { return bayeux.Covers(a, b) || bayeux.Covers(b, a) }

func (c *Coverage) isOwnPattern(pattern string) bool {
	return slices.ContainsFunc(c.channels, func(own string) bool { return bayeux.Covers(own, pattern) })
}

// Run compares with the store every second until ctx ends, and then notes what is still pending.
func (c *Coverage) Run(ctx context.Context) {
	if _, ok := c.store.(store.Shared); !ok {
		return
	}
	try := func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, askTimeout)
		defer cancel()
		_ = c.syncWithStore(ctx) // what is pending stays so, and the store logs why it is away
	}
	for wake := c.wake; ctx.Err() == nil; {
		try(ctx)
		select {
		case <-ctx.Done():
		case <-wake:
			wake = nil // further messages share the next round
		case <-time.After(checkPeriod):
			wake = c.wake
		}
	}
	c.mu.RLock()
	due := c.own != nil && len(c.pending) > 0
	c.mu.RUnlock()
	if due {
		try(context.WithoutCancel(ctx))
	}
}

// syncWithStore gives the store this comet's patterns and what is pending, and learns what other comets have noted.
func (c *Coverage) syncWithStore(ctx context.Context) error {
	select {
	case c.syncing <- struct{}{}:
		defer func() { <-c.syncing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	c.mu.Lock()
	due := slices.Collect(maps.Keys(c.pending))
	for _, pattern := range due {
		c.pending[pattern] = false
	}
	c.mu.Unlock()
	before, after, err := c.amendStore(ctx, due)
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.own == nil {
		c.first = len(before) == 0
	}
	c.own = after.With(c.channels, store.MaxPosition)
	maps.DeleteFunc(c.pending, func(_ string, again bool) bool { return !again })
	for pattern := range after {
		if !slices.Contains(c.seen, pattern) {
			c.seen = append(c.seen, pattern)
		}
	}
	return nil
}

// amendStore returns the stored coverage before and after it has noted the patterns that are due.
func (c *Coverage) amendStore(ctx context.Context, due []string) (before, after store.Coverage, err error) {
	shared, ok := c.store.(store.Shared)
	if !ok {
		after, err = c.store.Declare(ctx, c.channels)
		return nil, after, err
	}
	var next uint64 // above all positions that clients have
	before, err = shared.AmendCoverage(ctx, func(stored store.Coverage, span store.Span) store.Coverage {
		if span.Log != c.log {
			c.log, c.noted = span.Log, map[string]uint64{}
		}
		next = span.End + 1
		return stored
	})
	if err != nil {
		return nil, nil, err
	}
	for pattern := range before {
		if slices.Contains(due, pattern) || (slices.Contains(due, allOthers) && !c.isOwnPattern(pattern)) {
			c.noted[pattern] = next
		}
		c.noted[pattern] = min(c.noted[pattern], next) // the log may have lost its end
	}
	if maps.Equal(before, c.correctCoverage(before, next)) {
		return before, before, nil
	}
	if len(before) > 0 || slices.ContainsFunc(due, c.isOwnPattern) {
		filler := store.Record{Channel: fillerChannel, Message: []byte(`{"channel":"` + fillerChannel + `"}`)}
		if _, err := shared.Append(ctx, rand.Text(), filler); err != nil {
			return nil, nil, err
		}
	}
	after, err = shared.AmendCoverage(ctx, func(stored store.Coverage, span store.Span) store.Coverage {
		return c.correctCoverage(stored, span.End)
	})
	return before, after, err
}

// correctCoverage removes the patterns that claim too much, and lets those of this comet that are missing begin at end.
func (c *Coverage) correctCoverage(stored store.Coverage, end uint64) store.Coverage {
	next := store.Coverage{}
	for pattern, since := range stored {
		if since >= c.noted[pattern] {
			next[pattern] = since
		}
	}
	maps.Copy(next, next.With(c.channels, end))
	return next
}
