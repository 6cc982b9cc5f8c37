// Package storetest checks that an implementation of [store.Store] keeps the promises of the interface.
package storetest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// Patience limits each wait. Only a failing test uses it up.
const Patience = time.Minute

// MaxBytes is the size at which the suite wants a log to be cut.
const MaxBytes = 256 << 10

// Log is a new, empty log for one test.
type Log struct {
	// A and B are what two comets have of it. They may be the same value.
	A, B store.Store
	// Wipe replaces the log by a new one.
	Wipe func()
}

// Run runs the suite, in parallel subtests. Each calls open for a log of MaxBytes that lasts until it ends.
func Run(t *testing.T, open func(t *testing.T) Log) {
	for name, test := range map[string]func(context.Context, *testing.T, Log){
		"Empty": testEmpty, "Keys": testKeys, "OddNames": testOddNames, "Patterns": testPatterns, "Pages": testPages, "Seek": testSeek, "Declare": testDeclare,
		"OneOrder": testOneOrder, "SlowFollower": testSlowFollower, "Cut": testCut, "Wipe": testWipe, "TooLarge": testTooLarge, "Contexts": testContexts,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			log := open(t)
			ctx, cancel := context.WithTimeout(t.Context(), Patience)
			defer cancel()
			test(ctx, t, log)
		})
	}
}

// Span returns the span of a log, or fails the test.
func Span(t testing.TB, s store.Store) store.Span {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), Patience)
	defer cancel()
	span, err := s.Span(ctx)
	if err != nil {
		t.Fatalf("Span: %v", err)
	}
	return span
}

// Append appends a message with this data, which is also its key, or fails the test. It returns the record without a time.
func Append(t testing.TB, s store.Store, channel, data string) store.Record {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), Patience)
	defer cancel()
	r := store.Record{Channel: channel, Message: fmt.Appendf(nil, `{"data":%q}`, data), Origin: " a: %41 ", User: " é: %41\r\n"}
	position, err := s.Append(ctx, data, r)
	if err != nil {
		t.Fatalf("Append to %s: %v", channel, err)
	}
	r.Position = position
	return r
}

// ReadAll reads pages to the end of the log, or fails the test.
func ReadAll(t testing.TB, s store.Store, after uint64, channel string) (all []store.Record) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), Patience)
	defer cancel()
	for {
		page, err := s.Read(ctx, store.Query{After: after, Channel: channel, MaxRecords: 500, MaxBytes: 1 << 20})
		if err != nil {
			t.Fatalf("Read of %s after %d: %v", channel, after, err)
		}
		if len(page.Records) == 0 {
			return all
		}
		all, after = append(all, page.Records...), page.Through
	}
}

// Same fails the test unless two lists have the same records, apart from their times.
func Same(t testing.TB, what string, got, want []store.Record) {
	t.Helper()
	show := func(list []store.Record, i int) string {
		if i >= len(list) {
			return "nothing"
		}
		return fmt.Sprintf("%d %q %q from %q by %q", list[i].Position, list[i].Channel, list[i].Message, list[i].Origin, list[i].User)
	}
	for i := range max(len(got), len(want)) {
		if show(got, i) != show(want, i) {
			t.Fatalf("%s: %d records, want %d; number %d is %.200s, want %.200s", what, len(got), len(want), i, show(got, i), show(want, i))
		}
	}
}

// Follower collects what Follow delivers.
type Follower struct {
	// Ended gets the result of Follow.
	Ended chan error

	mu      sync.Mutex
	records []store.Record
}

// Follow follows a log until the test ends. Each delivery first waits for gate to be closed, unless that is nil.
func Follow(t testing.TB, s store.Store, after uint64, gate <-chan struct{}) *Follower {
	f := &Follower{Ended: make(chan error, 1)}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		f.Ended <- s.Follow(t.Context(), after, func(r store.Record) {
			f.mu.Lock()
			f.records = append(f.records, r)
			f.mu.Unlock()
			if gate != nil {
				select {
				case <-gate:
				case <-t.Context().Done():
				}
			}
		})
	})
	return f
}

// Wait returns the records so far, once there are at least n.
func (f *Follower) Wait(t testing.TB, n int) (records []store.Record) {
	t.Helper()
	testenv.Until(t, Patience, fmt.Sprint(n, " records to be delivered"), func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		records = slices.Clip(f.records)
		return len(records) >= n || len(f.Ended) > 0
	})
	if len(records) < n {
		t.Fatalf("Follow ended after %d of %d records: %v", len(records), n, <-f.Ended)
	}
	return records
}

// Expires fails the test unless Follow ends with [store.ErrExpired].
func (f *Follower) Expires(t testing.TB) {
	t.Helper()
	if err := testenv.Receive(t, Patience, "the end of Follow", f.Ended); !errors.Is(err, store.ErrExpired) {
		t.Fatalf("Follow ended with %v, want ErrExpired", err)
	}
}

// overfillLog appends more than the log keeps.
func overfillLog(t testing.TB, s store.Store) (all []store.Record) {
	for i := range 24 {
		all = append(all, Append(t, s, "/fill", fmt.Sprint(i, strings.Repeat("x", MaxBytes/16))))
	}
	return all
}
