package journal

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/resume"
	"github.com/halleycomet/halley/comet/store"
)

// listStore has only the methods of a released store that a search needs.
type listStore struct {
	store.Store
	span    store.Span
	records []store.Record // one without a channel is lost
	reach   int            // how many records a read looks at
	reads   int
	onRead  func()
}

func (l *listStore) add(channel string, n, size int) {
	for range n {
		l.span.End += max(1, l.span.Stride)
		l.records = append(l.records, store.Record{Position: l.span.End, Channel: channel, Message: make([]byte, size)})
	}
}

func (l *listStore) Span(context.Context) (store.Span, error) { return l.span, nil }

func (l *listStore) Read(ctx context.Context, q store.Query) (store.Page, error) {
	l.reads++
	l.onRead()
	if q.After < l.span.Start {
		return store.Page{}, store.ErrExpired
	}
	first, _ := slices.BinarySearchFunc(l.records, q.After+1, func(r store.Record, p uint64) int { return int(r.Position - p) })
	var page store.Page
	for i, r := range l.records[first:] {
		if r.Channel == "" && i == 0 {
			return store.Page{}, &store.LostError{Through: r.Position}
		} else if r.Channel == "" || i == l.reach || len(page.Records) == q.MaxRecords {
			return page, ctx.Err()
		}
		if bayeux.Covers(q.Channel, r.Channel) {
			page.Records = append(page.Records, r)
		}
		page.Through = r.Position
	}
	page.Through = l.span.End
	return page, ctx.Err()
}

func newListStore() *listStore {
	return &listStore{span: store.Span{Start: 1000, End: 1000}, reach: -1, onRead: func() {}}
}

// journalAt returns a journal that has just begun to follow a store.
func journalAt(s store.Store, span store.Span) *Journal {
	j := New(Config{Store: s})
	j.span, j.storeErr, j.ring = span, nil, newRing(span.End)
	j.head.Store(span.End)
	return j
}

func newest(name string, n int) Search {
	wanted := func(channel string) bool { return !strings.HasSuffix(channel, "unwanted") }
	return Search{Name: name, Wanted: wanted, UpTo: store.MaxPosition, MaxRecords: n, MaxBytes: 1 << 10}
}

func positionsOf(records []store.Record) (all []uint64) {
	for _, r := range records {
		all = append(all, r.Position)
	}
	return all
}

func TestPagesBackwardsHaveEachRecordOnce(t *testing.T) {
	t.Parallel()
	for seed := range uint64(200) {
		random, l := rand.New(rand.NewPCG(seed, 0)), newListStore()
		for range random.IntN(30) {
			l.add([]string{"/a/x", "/a/y", "/a/unwanted", "/b", "/b"}[random.IntN(5)], 1<<random.IntN(8), 1<<random.IntN(4)<<(random.IntN(8)/7*8))
			switch random.IntN(20) {
			case 0:
				l.add("", 1, 0)
			case 1:
				l.span.End += 1 << random.IntN(47)
			}
		}
		l.reach = []int{-1, 300}[random.IntN(2)]
		j, q := journalAt(l, l.span), newest([]string{"/a/x", "/a/*", "/none"}[random.IntN(3)], 1+random.IntN(100))
		var got, want []store.Record
		for _, r := range l.records {
			if r.Channel != "" && bayeux.Covers(q.Name, r.Channel) && q.Wanted(r.Channel) {
				want = append(want, r)
			}
		}
		for more := true; more; {
			l.reads = 0
			f, err := j.FindEarlier(t.Context(), q)
			left := want[:len(want)-len(got)]
			if err != nil || (len(f.Records) != q.countFitting(left) && l.reads < searchReads) {
				t.Fatalf("seed %d: %d of %d records after %d reads: %v", seed, len(f.Records), q.countFitting(left), l.reads, err)
			}
			hole := slices.ContainsFunc(l.records, func(r store.Record) bool { return r.Channel == "" && f.After < r.Position && r.Position <= q.UpTo })
			if f.Lost != hole {
				t.Fatalf("seed %d: from %d to %d, Lost is %t", seed, f.After, q.UpTo, f.Lost)
			}
			got, more, q.UpTo = append(f.Records, got...), f.More, f.After
		}
		if !slices.Equal(positionsOf(got), positionsOf(want)) {
			t.Fatalf("seed %d: got %v, want %v", seed, positionsOf(got), positionsOf(want))
		}
	}
}

func TestSearchHalvesABusyPast(t *testing.T) {
	t.Parallel()
	l := newListStore()
	l.add("/a", 100_000, 0)
	l.add("/b", 100_000, 0)
	f, err := journalAt(l, l.span).FindEarlier(t.Context(), newest("/a", 20))
	if want := l.records[99_980:100_000]; err != nil || !slices.Equal(positionsOf(f.Records), positionsOf(want)) || l.reads > 30 {
		t.Errorf("%v after %d reads: %v", positionsOf(f.Records), l.reads, err)
	}
}

func TestStrideCostsASearchNoReads(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ wanted, later, maxReads int }{{20, 200, 1}, {5000, 0, 3}, {5000, 5000, 13}} {
		for _, stride := range []uint64{0, 128} {
			l := newListStore()
			l.span.Stride = stride
			l.add("/a", c.wanted, 0)
			l.add("/b", c.later, 0)
			f, err := journalAt(l, l.span).FindEarlier(t.Context(), newest("/a", 20))
			if want := l.records[c.wanted-20 : c.wanted]; err != nil || !slices.Equal(positionsOf(f.Records), positionsOf(want)) || l.reads > c.maxReads {
				t.Errorf("%+v with the stride %d: got %v after %d reads: %v", c, stride, positionsOf(f.Records), l.reads, err)
			}
		}
	}
}

func TestSearchInALogThatKeepsExpiring(t *testing.T) {
	t.Parallel()
	l := newListStore()
	l.add("/b", 2000, 0)
	l.add("/a", 2, 0)
	l.add("/b", 9000, 0)
	l.onRead = func() { l.span.Start += 30 }
	f, err := journalAt(l, l.span).FindEarlier(t.Context(), newest("/a", 20))
	if got := fmt.Sprint(positionsOf(f.Records), f.More, f.Lost, err); got != "[3001 3002] false false <nil>" {
		t.Error(got)
	}
}

func TestSearchHandsInItsProgress(t *testing.T) {
	t.Parallel()
	l := newListStore()
	l.add("/a", 1, 0)
	l.add("/b", 5000, 0)
	l.reach = 10
	j, q := journalAt(l, l.span), newest("/a", 1)
	f, err := j.FindEarlier(t.Context(), q)
	if err != nil || len(f.Records) > 0 || !f.More || f.After >= l.span.End || l.reads > searchReads {
		t.Errorf("%+v after %d reads: %v", f, l.reads, err)
	}
	ended, cancel := context.WithDeadline(t.Context(), time.Time{})
	defer cancel()
	q.UpTo = f.After
	if f, err := j.FindEarlier(ended, q); err == nil {
		t.Errorf("without progress: %+v", f)
	}
}

func TestLastDoesNotBeginShortAfterAFailedRead(t *testing.T) {
	t.Parallel()
	l := newListStore()
	l.add("/a", 1, 0)
	l.add("/b", 5000, 0)
	j := journalAt(l, l.span)
	turn := Step{Cursor: &Cursor{Name: "/a", last: Last{Count: 1, UpTo: l.span.End}}}
	all := func(string) bool { return true }
	l.onRead = func() {
		if l.reads == 2 {
			l.reach = 0 // as a node that is behind, while the store answers its checks
		}
	}
	if _, page, _, err := j.FetchStart(t.Context(), turn, all, 10); err == nil {
		t.Errorf("it begins with %+v", page)
	}
	l.reach = -1
	if _, page, _, err := j.FetchStart(t.Context(), turn, all, 10); err != nil || len(page.Entries) != 1 {
		t.Errorf("the next attempt gives %+v, %v", page, err)
	}
}

func TestLastReportsAGapWhenItsReadsAreUsedUp(t *testing.T) {
	t.Parallel()
	for others, wantGap := range map[int]resume.Reason{lastReads - 10: "", lastReads + 10: resume.Unknown} {
		l := newListStore()
		l.add("/a", 1, 0)
		l.add("/b", others, 0)
		l.reach = 1
		turn := Step{Cursor: &Cursor{Name: "/a", last: Last{Count: 2, UpTo: l.span.End}}}
		_, page, gap, err := journalAt(l, l.span).FetchStart(t.Context(), turn, func(string) bool { return true }, 10)
		if hasRecord := len(page.Entries) == 1; err != nil || gap != wantGap || hasRecord != (wantGap == "") || l.reads > lastReads {
			t.Errorf("behind %d records: got %+v, the gap %q and %v after %d reads; want the gap %q", others, page, gap, err, l.reads, wantGap)
		}
	}
}
