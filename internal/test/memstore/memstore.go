// Package memstore is a store.Store in memory, with faults, for tests. It works in virtual time.
package memstore

import (
	"cmp"
	"context"
	"errors"
	"sort"
	"strconv"
	"sync"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet/store"
)

// Log is what the comets of a test share. Each reaches it through a [Conn] of its own.
type Log struct {
	mu sync.Mutex
	// guarded by mu
	span     store.Span
	records  []store.Record
	keys     map[string]uint64
	coverage store.Coverage
	down     bool
	full     bool
	reads    int
	changed  chan struct{} // closed and replaced with each change
}

// New returns an empty log.
func New() *Log {
	l := &Log{changed: make(chan struct{})}
	l.Wipe()
	return l
}

func (l *Log) updateAndWake(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
	l.wakeLocked()
}

func (l *Log) wakeLocked() {
	close(l.changed)
	l.changed = make(chan struct{})
}

// Wipe replaces the log by a new one.
func (l *Log) Wipe() {
	l.updateAndWake(func() {
		start := max(l.span.End+1000, uint64(time.Now().UnixMicro()))
		l.span = store.Span{Log: strconv.FormatUint(start, 10), Start: start, End: start}
		l.records, l.keys, l.coverage = nil, map[string]uint64{}, nil
	})
}

// MarkRestored gives the log a new ID, and lets its positions jump, as after the restore of a backup that has lost nothing.
func (l *Log) MarkRestored() {
	l.updateAndWake(func() {
		l.span.End += 1000
		l.span.Log = strconv.FormatUint(l.span.End, 10)
		for pattern := range l.coverage {
			l.coverage[pattern] = l.span.End
		}
	})
}

// Skip lets the positions jump, as a single node does at its start.
func (l *Log) Skip() {
	l.updateAndWake(func() { l.span.End, l.span.Skipped = l.span.End+1000, l.span.Skipped+1000 })
}

// Expire removes all but the newest records.
func (l *Log) Expire(keep int) {
	l.updateAndWake(func() {
		if n := len(l.records) - keep; n > 0 {
			l.span.Start, l.records = l.records[n-1].Position, l.records[n:]
		}
	})
}

// SetDown makes the log answer nobody, or answer again.
func (l *Log) SetDown(down bool) { l.updateAndWake(func() { l.down = down }) }

// SetFull makes the log refuse appends, or take them again.
func (l *Log) SetFull(full bool) { l.updateAndWake(func() { l.full = full }) }

// Records returns what is kept.
func (l *Log) Records() []store.Record {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.records[:len(l.records):len(l.records)]
}

// Reads returns how many pages have been read.
func (l *Log) Reads() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.reads
}

func (l *Log) afterLocked(position uint64) []store.Record {
	return l.records[sort.Search(len(l.records), func(i int) bool { return l.records[i].Position > position }):]
}

// Conn is one comet's way to the log.
type Conn struct {
	log *Log
	// guarded by the log's lock
	cut, lagging, moved bool
}

// Conn returns a new way to the log.
func (l *Log) Conn() *Conn { return &Conn{log: l} }

// SetCut cuts this connection alone, or heals it.
func (c *Conn) SetCut(cut bool) { c.log.updateAndWake(func() { c.cut = cut }) }

// Strand makes this connection report for good that the log has moved.
func (c *Conn) Strand() { c.log.updateAndWake(func() { c.moved = true }) }

// SetLagging makes Follow hold back new records, or pass them on again.
func (c *Conn) SetLagging(lagging bool) { c.log.updateAndWake(func() { c.lagging = lagging }) }

// retryUntilDone calls try under the log's lock whenever the log can be reached, until it is done.
func (c *Conn) retryUntilDone(ctx context.Context, try func(l *Log) (done bool)) error {
	for ctx.Err() == nil {
		c.log.mu.Lock()
		isMoved := c.moved && !c.cut
		done := !c.cut && !c.moved && !c.log.down && try(c.log)
		changed := c.log.changed
		c.log.mu.Unlock()
		if done {
			return nil
		} else if isMoved {
			return store.ErrMoved
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// whenReachable calls f once, as soon as the log can be reached.
func whenReachable[T any](ctx context.Context, c *Conn, f func(l *Log) (T, error)) (result T, err error) {
	if away := c.retryUntilDone(ctx, func(l *Log) bool { result, err = f(l); return true }); away != nil {
		return result, away
	}
	return result, err
}

// Append implements store.Store.
func (c *Conn) Append(ctx context.Context, key string, r store.Record) (uint64, error) {
	return whenReachable(ctx, c, func(l *Log) (uint64, error) {
		if position, ok := l.keys[key]; ok {
			return position, nil
		}
		if l.full {
			return 0, store.ErrRefused
		}
		l.span.End, l.span.Skipped = l.span.End+1, 0
		r.Position, r.Time = l.span.End, time.Now()
		l.records, l.keys[key] = append(l.records, r), r.Position
		l.wakeLocked()
		return r.Position, nil
	})
}

// Follow implements store.Store.
func (c *Conn) Follow(ctx context.Context, after uint64, deliver func(store.Record)) error {
	for followed := ""; ; {
		var records []store.Record
		expired := false
		err := c.retryUntilDone(ctx, func(l *Log) bool {
			followed = cmp.Or(followed, l.span.Log)
			records, expired = l.afterLocked(after), after < l.span.Start || followed != l.span.Log
			return !c.lagging && (expired || len(records) > 0)
		})
		if errors.Is(err, store.ErrMoved) {
			<-ctx.Done() // Follow outlasts all failures
			return ctx.Err()
		} else if err != nil {
			return err
		}
		if expired {
			return store.ErrExpired
		}
		for _, r := range records {
			deliver(r)
			after = r.Position
		}
	}
}

// Read implements store.Store.
func (c *Conn) Read(ctx context.Context, q store.Query) (store.Page, error) {
	return whenReachable(ctx, c, func(l *Log) (store.Page, error) {
		l.reads++
		if q.After < l.span.Start {
			return store.Page{}, store.ErrExpired
		}
		page, bytes := store.Page{Through: max(q.After, l.span.End)}, 0
		for _, r := range l.afterLocked(q.After) {
			if !bayeux.Covers(q.Channel, r.Channel) {
				continue
			}
			bytes += len(r.Message)
			if n := len(page.Records); n > 0 && (n >= q.MaxRecords || bytes > q.MaxBytes) {
				page.Through = page.Records[n-1].Position
				break
			}
			page.Records = append(page.Records, r)
		}
		return page, nil
	})
}

// Span implements store.Store.
func (c *Conn) Span(ctx context.Context) (store.Span, error) {
	return whenReachable(ctx, c, func(l *Log) (store.Span, error) { return l.span, nil })
}

// Seek implements store.Store.
func (c *Conn) Seek(ctx context.Context, since time.Time) (uint64, error) {
	return whenReachable(ctx, c, func(l *Log) (uint64, error) {
		position := l.span.Start
		for _, r := range l.records {
			if r.Time.Before(since) {
				position = r.Position
			}
		}
		return position, nil
	})
}

// Declare implements store.Store.
func (c *Conn) Declare(ctx context.Context, patterns []string) (store.Coverage, error) {
	return whenReachable(ctx, c, func(l *Log) (store.Coverage, error) {
		l.coverage = l.coverage.With(patterns, l.span.End)
		return l.coverage, nil
	})
}
