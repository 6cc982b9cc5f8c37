package fleet

import (
	"encoding/json"
	"maps"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func exchangeOrders(t *testing.T, a, b *orderBook) {
	t.Helper()
	if a.merge(b.copy()) != nil || b.merge(a.copy()) != nil || !maps.Equal(a.comets, b.comets) {
		t.Fatalf("the books disagree: %v and %v", a.comets, b.comets)
	}
}

func TestLatestWinsWhateverTheClocks(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		for _, skew := range []time.Duration{-time.Hour, 0, time.Hour} {
			a, b := newOrderBook(time.Now().Add(skew)), newOrderBook(time.Now())
			exchangeOrders(t, a, b)
			time.Sleep(time.Minute)
			a.give("x", "", MoveClients)
			time.Sleep(time.Millisecond)
			b.give("x", "", NoDrain) // without having heard of the drain
			exchangeOrders(t, a, b)
			if a.find("x").Drains() {
				t.Errorf("with a skew of %v, the earlier order has won", skew)
			}
		}
	})
}

func TestDrainsAndUndrainsAreLimitedSeparately(t *testing.T) {
	for first, rest := range map[DrainMode]DrainMode{MoveClients: NoDrain, NoDrain: KeepClients} {
		b := newOrderBook(time.Now())
		b.give("first", "", first)
		for i := range MaxOrders + 1 {
			b.give(strconv.Itoa(i), "", rest)
		}
		if len(b.comets) != MaxOrders+1 || b.find("first").At == 0 || b.find("0").At != 0 {
			t.Errorf("%d orders, the oldest being %v and %v", len(b.comets), b.find("first"), b.find("0"))
		}
	}
}

// Whatever a book is told, the operator's next order wins over it.
func FuzzMergeOrders(f *testing.F) {
	f.Add(`{"clock":9000000000000000,"comets":{"x":{"kind":2,"at":9000000000000000}}}`)
	f.Add(`{"clock":1,"comets":{"x":{"kind":2,"at":9000000000000000}}}`)
	f.Add(`{"clock":9223372036854775807,"comets":{"x":{"kind":7,"at":9223372036854775807}}}`)
	f.Fuzz(func(t *testing.T, text string) {
		var c DrainOrders
		b := newOrderBook(time.Now())
		if json.Unmarshal([]byte(text), &c) != nil || b.merge(c) != nil {
			return
		}
		b.give("x", "", NoDrain)
		if b.merge(c) != nil || b.find("x").Drains() {
			t.Errorf("the drain is back: %v", b.find("x"))
		}
	})
}

func TestOrderThatReturnsWithoutItsLabelKeepsIt(t *testing.T) {
	b, other := newOrderBook(time.Now()), newOrderBook(time.Now())
	b.give("x", "a", MoveClients)
	stripped := b.copy()
	stripped.Comets["x"] = DrainOrder{Kind: MoveClients, At: b.find("x").At}
	if err := other.merge(stripped); err != nil {
		t.Fatal(err)
	}
	exchangeOrders(t, b, other)
	if got := other.find("x").Label; got != "a" {
		t.Errorf("got the label %q, want a", got)
	}
}

func TestOrderWithAnOverlongLabelIsRefused(t *testing.T) {
	orders := map[string]DrainOrder{"x": {Kind: MoveClients, At: 1, Label: strings.Repeat("a", maxOrderName+1)}}
	if err := newOrderBook(time.Now()).merge(DrainOrders{Clock: 1, Comets: orders}); err == nil {
		t.Error("got no error, want the copy refused")
	}
}
