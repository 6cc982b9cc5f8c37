package journal

import (
	"fmt"
	"testing"
	"time"

	"github.com/halleycomet/halley/comet/store"
)

func TestRingPagesByChannelAndPattern(t *testing.T) {
	r := newRing(10)
	for i, channel := range []string{"/a/x", "/b", "/a/y", "/a/x/z", "/a/x", "/b"} {
		r.add(newEntry(store.Record{Position: uint64(11 + i), Channel: channel}), time.Time{})
	}
	for _, c := range []struct {
		name  string
		after uint64
		limit int
		want  string
	}{
		{"/a/x", 10, 9, "[11 15] 16"},
		{"/a/*", 11, 9, "[13 15] 16"},
		{"/a/**", 10, 2, "[11 13] 13"},
		{"/c", 10, 9, "[] 16"},
		{"/b", 20, 9, "[] 20"},
	} {
		page := r.page(c.name, c.after, c.limit)
		var positions []uint64
		for _, e := range page.Entries {
			positions = append(positions, e.Position)
		}
		if got := fmt.Sprint(positions, page.Through); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestRingIsBoundedInBytesAndAge(t *testing.T) {
	r, now, message := newRing(1), time.Now(), make([]byte, ringBytes/10)
	for position := range uint64(100) {
		r.add(newEntry(store.Record{Position: 2 + position, Channel: fmt.Sprint("/a/", position), Message: message}), now)
	}
	if n := len(r.byName["/**"]); n != 9 || r.floor != 92 || len(r.byName) != 9+3 {
		t.Errorf("%d entries after %d, under %d names", n, r.floor, len(r.byName))
	}
	page := r.page("/**", r.floor, 100)
	if len(page.Entries) != 1 || page.Through != 93 {
		t.Fatalf("a page has %d large entries, through %d", len(page.Entries), page.Through)
	}
	e := page.Entries[0]
	for i := range 100 {
		e.Form(FormKey{Mark: fmt.Sprint(i)}, func() any { return i })
		if e.Form(FormKey{Mark: fmt.Sprint(i)}, nil) != i || len(e.forms) > maxForms {
			t.Fatalf("the forms are %v", e.forms)
		}
	}
	r.trim(now.Add(ringAge))
	if r.floor != r.head || r.bytes != 0 || len(r.byName) != 0 {
		t.Errorf("left over: %+v", r)
	}
}
