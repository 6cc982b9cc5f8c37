package journal

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/test/memstore"
	"github.com/halleycomet/halley/internal/test/storetest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// A comet that stays with the former log has another store in the end, and needs its messages forwarded.
func TestFormerIDIsNamedOnlyForAWhile(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		log := memstore.New()
		s := log.Conn()
		before := storetest.Span(t, s)
		j := journalAt(s, before)
		log.MarkRestored()
		now := storetest.Span(t, s).Log
		for _, step := range []struct {
			after time.Duration
			want  Identity
		}{
			{0, Identity{Log: now, Former: before.Log}},
			{noticeTime - time.Second, Identity{Log: now, Former: before.Log}},
			{time.Second, Identity{Log: now}},
		} {
			time.Sleep(step.after)
			if _, err := j.refreshSpan(t.Context()); err != nil {
				t.Fatal(err)
			}
			if got := j.KnownIdentity(); got != step.want {
				t.Errorf("after a further %v, got %+v, want %+v", step.after, got, step.want)
			}
		}
	})
}

// A record that was read before an erasure may arrive after the news of it.
func TestRingKeepsNothingThatMayBeErased(t *testing.T) {
	t.Parallel()
	l := newListStore()
	j := journalAt(l, l.span)
	j.cfg.Deliver = func(*Entry) {}
	l.add("/a", 4, 0)
	mustKeep := func(want []store.Record) {
		t.Helper()
		var got []store.Record
		for _, e := range j.ring.byName["/a"] {
			got = append(got, e.Record)
		}
		if _, isServed := j.Recent("/a", l.span.Start, 10); isServed || !slices.Equal(positionsOf(got), positionsOf(want)) {
			t.Errorf("the ring has %v, want %v; it serves a page from the start: %t", positionsOf(got), positionsOf(want), isServed)
		}
	}
	j.deliverRecord(l.records[0])
	j.deliverRecord(l.records[1])
	l.span.Erased = l.records[2].Position
	if _, err := j.refreshSpan(t.Context()); err != nil {
		t.Fatal(err)
	}
	mustKeep(nil)
	j.deliverRecord(l.records[2])
	j.deliverRecord(l.records[3])
	mustKeep(l.records[3:])
}

// erasedStore says that all of its messages may be erased, and yet passes them to a follower, as it does for a slow one.
type erasedStore struct {
	store.Store
	records []store.Record
}

func (s erasedStore) Span(ctx context.Context) (store.Span, error) {
	span, err := s.Store.Span(ctx)
	span.Erased = s.records[len(s.records)-1].Position
	return span, err
}

func (s erasedStore) Follow(_ context.Context, _ uint64, deliver func(store.Record)) error {
	for _, r := range s.records {
		deliver(r)
	}
	return nil
}

func TestNewRingKnowsWhatMayBeErased(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		s, began, delivered := erasedStore{Store: memstore.New().Conn()}, time.Now(), 0
		time.Sleep(time.Second)
		s.records = []store.Record{storetest.Append(t, s.Store, "/a", "erased")}
		j := New(Config{Store: s, Deliver: func(*Entry) { delivered++ }})
		j.followStore(t.Context(), began, true)
		if kept := len(j.ring.byName["/a"]); delivered != 1 || kept != 0 {
			t.Errorf("%d messages were delivered and %d kept, want 1 and 0", delivered, kept)
		}
	})
}
