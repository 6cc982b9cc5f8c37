package history

import (
	"fmt"
	"testing"
)

func TestHistory(t *testing.T) {
	h := New(3, 3)
	all, one, two := Name{What: "requests"}, Name{"requests", "a"}, Name{"requests", "b"}
	want := func(what string) {
		t.Helper()
		if got := fmt.Sprint(h.Series()); got != what {
			t.Errorf("%s, want %s", got, what)
		}
	}
	want("[]")
	h.Add(map[Name]float64{all: 1, one: 2})
	h.Add(map[Name]float64{all: 3, one: 4})
	want("[{{requests } [1 3]} {{requests a} [2 4]}]")
	h.Add(map[Name]float64{all: 5, two: 6})
	h.Add(map[Name]float64{all: 7, two: 8})
	want("[{{requests } [3 5 7]} {{requests b} [6 8]}]") // the oldest has gone, and so has a
	h.Add(map[Name]float64{all: 9, two: 9, one: 1})
	h.Add(map[Name]float64{all: 9, two: 9, one: 1, {"requests", "c"}: 1, {What: "clients"}: 1})
	if n := len(h.Series()); n != 4 {
		t.Errorf("%d numbers are kept, want 3 and that of all", n)
	}
}

// Names that come and go take no room, and one that comes back begins anew.
func TestNamesComeAndGo(t *testing.T) {
	h := New(3, 2)
	for i := range 100 {
		h.Add(map[Name]float64{{"requests", fmt.Sprint(i)}: 1})
		if len(h.rings) != 1 || len(h.since) != 1 {
			t.Fatalf("%d numbers and %d beginnings are kept, want 1", len(h.rings), len(h.since))
		}
	}
	again := Name{"requests", "99"}
	h.Add(nil)
	h.Add(map[Name]float64{again: 7})
	if got := fmt.Sprint(h.Series()); got != "[{{requests 99} [7]}]" {
		t.Error(got)
	}
}

// The number of series with an Of is limited, and they are returned sorted.
func TestNoMoreNamesThanThereMayBe(t *testing.T) {
	h := New(1, 3)
	sample := map[Name]float64{}
	for i := range 10 {
		sample[Name{"requests", fmt.Sprint(i)}] = 1
	}
	for range 3 {
		h.Add(sample)
	}
	all := h.Series()
	if len(all) != 3 || all[0].Of >= all[1].Of || all[1].Of >= all[2].Of {
		t.Errorf("%v", all)
	}
	sample[Name{What: "requests"}] = 1
	h.Add(sample)
	if len(h.Series()) != 4 {
		t.Errorf("%v, want that of all, too", h.Series())
	}
}
