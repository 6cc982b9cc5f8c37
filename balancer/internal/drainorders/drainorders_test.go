package drainorders

import (
	"encoding/json"
	"maps"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func exchange(t *testing.T, a, b *Book) {
	t.Helper()
	if a.Merge(b.Copy()) != nil || b.Merge(a.Copy()) != nil || !maps.Equal(a.comets, b.comets) {
		t.Fatalf("the books disagree: %v and %v", a.comets, b.comets)
	}
}

func TestLatestWinsWhateverTheClocks(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		for _, skew := range []time.Duration{-time.Hour, 0, time.Hour} {
			a, b := NewBook(time.Now().Add(skew)), NewBook(time.Now())
			exchange(t, a, b)
			time.Sleep(time.Minute)
			a.Give("x", "", Move)
			time.Sleep(time.Millisecond)
			b.Give("x", "", Undrain) // without having heard of the drain
			exchange(t, a, b)
			if a.Find("x").Drains() {
				t.Errorf("with a skew of %v, the earlier order has won", skew)
			}
		}
	})
}

func TestDrainsAndUndrainsAreLimitedSeparately(t *testing.T) {
	for first, rest := range map[Kind]Kind{Move: Undrain, Undrain: Keep} {
		b := NewBook(time.Now())
		b.Give("first", "", first)
		for i := range Limit + 1 {
			b.Give(strconv.Itoa(i), "", rest)
		}
		if len(b.comets) != Limit+1 || b.Find("first").At == 0 || b.Find("0").At != 0 {
			t.Errorf("%d orders, the oldest being %v and %v", len(b.comets), b.Find("first"), b.Find("0"))
		}
	}
}

// Whatever a book is told, the operator's next order wins over it.
func FuzzMerge(f *testing.F) {
	f.Add(`{"clock":9000000000000000,"comets":{"x":{"kind":2,"at":9000000000000000}}}`)
	f.Add(`{"clock":1,"comets":{"x":{"kind":2,"at":9000000000000000}}}`)
	f.Add(`{"clock":9223372036854775807,"comets":{"x":{"kind":7,"at":9223372036854775807}}}`)
	f.Fuzz(func(t *testing.T, text string) {
		var c Copy
		b := NewBook(time.Now())
		if json.Unmarshal([]byte(text), &c) != nil || b.Merge(c) != nil {
			return
		}
		b.Give("x", "", Undrain)
		if b.Merge(c) != nil || b.Find("x").Drains() {
			t.Errorf("the drain is back: %v", b.Find("x"))
		}
	})
}

func TestOrderThatReturnsWithoutItsLabelKeepsIt(t *testing.T) {
	b, other := NewBook(time.Now()), NewBook(time.Now())
	b.Give("x", "a", Move)
	stripped := b.Copy()
	stripped.Comets["x"] = Order{Kind: Move, At: b.Find("x").At}
	if err := other.Merge(stripped); err != nil {
		t.Fatal(err)
	}
	exchange(t, b, other)
	if got := other.Find("x").Label; got != "a" {
		t.Errorf("got the label %q, want a", got)
	}
}

func TestOrderWithAnOverlongLabelIsRefused(t *testing.T) {
	orders := map[string]Order{"x": {Kind: Move, At: 1, Label: strings.Repeat("a", maxName+1)}}
	if err := NewBook(time.Now()).Merge(Copy{Clock: 1, Comets: orders}); err == nil {
		t.Error("got no error, want the copy refused")
	}
}
