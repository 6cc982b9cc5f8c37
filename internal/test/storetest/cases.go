package storetest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func testEmpty(ctx context.Context, t *testing.T, l Log) {
	span := Span(t, l.A)
	if span.Log == "" || span.Start == 0 || span.Start != span.End || span.End > store.MaxPosition || span != Span(t, l.B) {
		t.Fatalf("spans %+v and %+v", span, Span(t, l.B))
	}
	if at, err := l.A.Seek(ctx, time.Time{}); at != span.End || err != nil {
		t.Errorf("Seek: %d, %v; want %d", at, err, span.End)
	}
	Same(t, "Read", ReadAll(t, l.A, span.Start, "/**"), nil)
	Same(t, "Read beyond the end", ReadAll(t, l.A, span.End+10, "/**"), nil)
}

func testKeys(_ context.Context, t *testing.T, l Log) {
	start := Span(t, l.A).Start
	var want []store.Record
	for _, key := range []string{"k", "k ", "K", "k\r\nNats-Rollup: all", strings.Repeat("k", 5000)} {
		want = append(want, Append(t, l.A, "/a", key))
	}
	if again := Append(t, l.B, "/a", "k"); again.Position != want[0].Position {
		t.Errorf("the same key has the positions %d and %d", want[0].Position, again.Position)
	}
	Same(t, "Read", ReadAll(t, l.B, start, "/a"), want)
}

func testOddNames(_ context.Context, t *testing.T, l Log) {
	start := Span(t, l.A).Start
	f := Follow(t, l.B, start, nil)
	var want []store.Record
	for i, name := range []string{
		"/a/b", "/a.b", "/A/b", "/a b", "/a/ ", "/ /b", "/a/.", "/a/..", "/a/b*", "/a/***", "/a.*", "/$JS/API", "/_INBOX/x", "/a2Eb",
		"/ !#$()*+-.@_{}~", "/" + strings.Repeat(".", bayeux.MaxChannelLen-1), strings.Repeat("/.", bayeux.MaxChannelLen/2),
	} {
		want = append(want, Append(t, l.A, name, fmt.Sprint(i)))
	}
	for i, r := range want {
		Same(t, "Read of "+r.Channel, ReadAll(t, l.B, start, r.Channel), want[i:i+1])
	}
	Same(t, "Follow", f.Wait(t, len(want)), want)
}

func testPatterns(_ context.Context, t *testing.T, l Log) {
	start := Span(t, l.A).Start
	var all []store.Record
	for _, name := range []string{"/a", "/a/b", "/a/b/c", "/a.b", "/a.b/c", "/ab/c", "/a/c"} {
		all = append(all, Append(t, l.A, name, name))
	}
	for _, pattern := range []string{"/*", "/**", "/a/*", "/a/**", "/a.b/*", "/a/b/**", "/none/**"} {
		want := slices.DeleteFunc(slices.Clone(all), func(r store.Record) bool { return !bayeux.Covers(pattern, r.Channel) })
		Same(t, "Read of "+pattern, ReadAll(t, l.B, start, pattern), want)
	}
}

func testPages(ctx context.Context, t *testing.T, l Log) {
	start := Span(t, l.A).Start
	var want []store.Record
	for i := range 5 {
		want = append(want, Append(t, l.A, "/a", fmt.Sprint(i, strings.Repeat("x", 1000))))
		Append(t, l.A, "/b", fmt.Sprint(i))
	}
	end := Span(t, l.A).End
	for _, c := range []struct{ records, bytes, most int }{{2, 1 << 20, 2}, {100, 1, 1}, {100, 3500, 3}} {
		q := store.Query{After: start, Channel: "/a", MaxRecords: c.records, MaxBytes: c.bytes}
		var got []store.Record
		for more := true; more; {
			page, err := l.B.Read(ctx, q)
			if err != nil || len(page.Records) > c.most {
				t.Fatalf("%+v: %d records, %v", q, len(page.Records), err)
			}
			got, q.After, more = append(got, page.Records...), page.Through, len(page.Records) > 0
		}
		Same(t, fmt.Sprint(c), got, want)
		if q.After != end {
			t.Errorf("the last page is through %d, and the log ends at %d", q.After, end)
		}
	}
}

func testSeek(ctx context.Context, t *testing.T, l Log) {
	start := Span(t, l.A).Start
	for i := range 5 {
		Append(t, l.A, "/a", fmt.Sprint(i))
	}
	all := ReadAll(t, l.A, start, "/a")
	if age := time.Since(all[0].Time); age.Abs() > time.Hour {
		t.Fatalf("a new record is %v old", age)
	}
	for _, since := range []time.Time{{}, all[0].Time, all[2].Time, all[2].Time.Add(1), all[4].Time, all[4].Time.Add(time.Hour)} {
		after, err := l.B.Seek(ctx, since)
		if err != nil {
			t.Fatal(err)
		}
		want := slices.DeleteFunc(slices.Clone(all), func(r store.Record) bool { return r.Time.Before(since) })
		Same(t, fmt.Sprint("since ", since), ReadAll(t, l.B, after, "/a"), want)
	}
}

func testDeclare(ctx context.Context, t *testing.T, l Log) {
	var want store.Coverage
	for i, patterns := range [][]string{{"/a/*", "/b"}, {"/a/*", "/b"}, {"/a/**"}, nil, {"/b"}} {
		want = want.With(patterns, Span(t, l.A).End)
		got, err := []store.Store{l.A, l.B}[i%2].Declare(ctx, patterns)
		if err != nil || !maps.Equal(got, want) {
			t.Fatalf("Declare of %v: %v, %v; want %v", patterns, got, err, want)
		}
		Append(t, l.A, "/a/x", fmt.Sprint(i))
	}
}

// testOneOrder lets a follower join while two comets append.
func testOneOrder(ctx context.Context, t *testing.T, l Log) {
	const publishers, each = 4, 25
	start := Span(t, l.A).Start
	early := Follow(t, l.A, start, nil)
	want := make([]store.Record, publishers*each)
	var running sync.WaitGroup
	defer running.Wait()
	for p := range publishers {
		running.Go(func() {
			for i := p * each; i < (p+1)*each; i++ {
				r := store.Record{Channel: fmt.Sprint("/p/", p), Message: fmt.Appendf(nil, `{"data":%d}`, i)}
				position, err := []store.Store{l.A, l.B}[p%2].Append(ctx, fmt.Sprint(i), r)
				span, spanErr := l.B.Span(ctx)
				if err != nil || spanErr != nil || span.End < position || (i > p*each && position <= want[i-1].Position) {
					t.Errorf("append %d: at %d, %v; span %+v, %v", i, position, err, span, spanErr)
					return
				}
				r.Position = position
				want[i] = r
			}
		})
	}
	middle := early.Wait(t, 20)[9].Position
	late := Follow(t, l.B, middle, nil)
	running.Wait()
	slices.SortFunc(want, func(a, b store.Record) int { return cmp.Compare(a.Position, b.Position) })
	Same(t, "the early follower", early.Wait(t, len(want)), want)
	Same(t, "the late follower", late.Wait(t, len(want)-10), want[10:])
}

func testSlowFollower(_ context.Context, t *testing.T, l Log) {
	gate := make(chan struct{})
	f := Follow(t, l.A, Span(t, l.A).Start, gate)
	want := []store.Record{Append(t, l.A, "/a", "first")}
	f.Wait(t, 1)
	for i := range 50 {
		want = append(want, Append(t, l.A, "/a", fmt.Sprint(i)))
	}
	close(gate)
	Same(t, "Follow", f.Wait(t, len(want)), want)
}

func testCut(ctx context.Context, t *testing.T, l Log) {
	old := Span(t, l.A)
	all := overfillLog(t, l.A)
	span := Span(t, l.B)
	if span.Log != old.Log || span.Start < all[0].Position || span.Start >= span.End {
		t.Fatalf("the span was %+v, and is %+v", old, span)
	}
	for _, channel := range []string{"/fill", "/quiet", "/**"} {
		if _, err := l.B.Read(ctx, store.Query{After: old.Start, Channel: channel, MaxRecords: 9, MaxBytes: 9}); !errors.Is(err, store.ErrExpired) {
			t.Errorf("Read of %s: %v, want ErrExpired", channel, err)
		}
	}
	Follow(t, l.B, old.Start, nil).Expires(t)
	kept := slices.DeleteFunc(all, func(r store.Record) bool { return r.Position <= span.Start })
	Same(t, "Read", ReadAll(t, l.B, span.Start, "/fill"), kept)
	Same(t, "Follow", Follow(t, l.B, span.Start, nil).Wait(t, len(kept)), kept)
	if at, err := l.B.Seek(ctx, time.Time{}); at != span.Start || err != nil {
		t.Errorf("Seek: %d, %v; want %d", at, err, span.Start)
	}
}

func testWipe(ctx context.Context, t *testing.T, l Log) {
	old := Span(t, l.A)
	f := Follow(t, l.B, old.Start, nil)
	last := Append(t, l.A, "/a", "old")
	f.Wait(t, 1)
	l.Wipe()
	first := Append(t, l.A, "/a", "new")
	f.Expires(t)
	Same(t, "Follow", f.Wait(t, 1), []store.Record{last})
	span := Span(t, l.B)
	if span.Log == old.Log || span.Start <= last.Position {
		t.Errorf("the span was %+v, and is %+v", old, span)
	}
	if _, err := l.B.Read(ctx, store.Query{After: last.Position, Channel: "/a", MaxRecords: 9, MaxBytes: 9}); !errors.Is(err, store.ErrExpired) {
		t.Errorf("Read: %v, want ErrExpired", err)
	}
	Same(t, "Read", ReadAll(t, l.B, span.Start, "/a"), []store.Record{first})
}

func testTooLarge(ctx context.Context, t *testing.T, l Log) {
	start := Span(t, l.A).Start
	kept := Append(t, l.A, "/a", "small")
	large := store.Record{Channel: "/a", Message: fmt.Appendf(nil, `{"data":%q}`, strings.Repeat("x", 2*MaxBytes))}
	if _, err := l.A.Append(ctx, "large", large); !errors.Is(err, store.ErrRefused) {
		t.Errorf("a message larger than the log: %v, want ErrRefused", err)
	}
	Same(t, "Read", ReadAll(t, l.A, start, "/a"), []store.Record{kept})
}

func testContexts(ctx context.Context, t *testing.T, l Log) {
	start := Span(t, l.A).Start
	Append(t, l.A, "/a", "x")
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- l.A.Follow(ctx, start, func(store.Record) { cancel() }) }()
	if err := testenv.Receive(t, Patience, "the end of Follow", ended); errors.Is(err, store.ErrExpired) {
		t.Errorf("Follow: %v", err)
	}
}
