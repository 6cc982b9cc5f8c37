package object_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/cluster/oort/object"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestMapAlone(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		m := opened(object.NewMap[int64, []int](nil, "m"))(t)
		succeeds(t, m.Put(1, []int{1}))
		var heard record
		stop := m.Listen(func(c object.MapChange[int64, []int]) { heard.add(fmt.Sprint(c.Key, c.Old, c.New)) })
		succeeds(t, m.Put(-2, []int{2}), m.Put(1, []int{3}), m.Put(1, []int{3}), m.Delete(-2), m.Delete(9))
		assertPrints(t, fmt.Sprint(m.PutIfAbsent(1, []int{4})), "false <nil>")
		assertPrints(t, fmt.Sprint(m.PutIfAbsent(5, []int{5})), "true <nil>")
		succeeds(t, m.Set(map[int64][]int{1: {3}, 6: {6}}))
		assertPrints(t, heard.take(), "[1 [] [1] -2 [] [2] 1 [1] [3] -2 [2] [] 5 [] [5] 5 [5] [] 6 [] [6]]")

		value, _ := m.Get(6)
		value[0] = 7 // of a copy
		assertPrints(t, maps.Collect(m.Part(m.Self())), "map[1:[3] 6:[6]]")
		assertPrints(t, fmt.Sprint(m.Find(6)), "[6]true")
		assertPrints(t, fmt.Sprint(m.Find(7)), "[]false")
		stop()
		for e := range m.All() { // no lock is held
			succeeds(t, m.Delete(e.Key))
		}
		assertPrints(t, fmt.Sprint(m.Len(), heard.take()), "0 []")
	})
}

func TestListAlone(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		l := opened(object.NewList[string](nil, "l"))(t)
		var heard record
		l.Listen(func(c object.ListChange[string]) { heard.add(fmt.Sprint(c.Element, ":", c.Added)) })
		succeeds(t, l.Add("b", "a", "b"), l.Add(), l.Add("<c>"))
		assertPrints(t, slices.Collect(l.Part("")), "[b a b <c>]")
		succeeds(t, l.Remove("b", "x", "b"))
		assertPrints(t, fmt.Sprint(l.Contains("<c>"), l.Contains("b"), l.Len()), "true false 2")
		succeeds(t, l.Set([]string{"a", "d", "a"}))
		assertPrints(t, heard.take(), "[b:true a:true b:true <c>:true b:false b:false <c>:false a:true d:true]")
	})
}

func TestLongAlone(t *testing.T) {
	t.Parallel()
	l := opened(object.NewLong(nil, "n"))(t)
	var adders sync.WaitGroup
	for range 100 {
		adders.Go(func() { l.Add(2) })
	}
	adders.Wait()
	assertPrints(t, fmt.Sprint(l.Add(-1)), "199 <nil>")
	assertPrints(t, fmt.Sprint(l.CompareAndSwap(1, 2)), "false <nil>")
	assertPrints(t, fmt.Sprint(l.CompareAndSwap(199, math.MaxInt64)), "true <nil>")
	assertPrints(t, fmt.Sprint(l.Swap(3)), "9223372036854775807 <nil>")
	assertPrints(t, l.Sum(), "3")
}

func TestRefusedChangesChangeNothing(t *testing.T) {
	t.Parallel()
	m := opened(object.NewMap[string, any](nil, "m", object.PartSize(20)))(t)
	l := opened(object.NewList[int](nil, "l", object.PartSize(6)))(t)
	o := opened(object.NewObject(nil, "o", "small"))(t)
	closed := opened(object.NewObject(nil, "c", 1))(t)
	closed.Close()
	succeeds(t, m.Put("a", "1234567890"), l.Add(1))
	deep := json.RawMessage(strings.Repeat("[", bayeux.MaxDepth-3) + strings.Repeat("]", bayeux.MaxDepth-3))
	for i, test := range []struct{ got, want error }{
		{m.Put("b", 1), object.ErrTooLarge},
		{m.Put("a", "123456789012"), object.ErrTooLarge},
		{m.Set(map[string]any{"b": strings.Repeat("x", 20)}), object.ErrTooLarge},
		{l.Add(2, 3), object.ErrTooLarge},
		{o.Set(strings.Repeat("x", object.DefaultPartSize)), object.ErrTooLarge},
		{m.Put("a", nil), object.ErrNull},
		{m.Put("a", deep), bayeux.ErrTooDeep},
		{m.Put("a", json.RawMessage("\"\xff\"")), bayeux.ErrSyntax},
		{closed.Set(2), object.ErrClosed},
	} {
		if !errors.Is(test.got, test.want) {
			t.Errorf("%d: got %v, want %v", i, test.got, test.want)
		}
	}
	assertPrints(t, m.Put("\xff", 1), `object "m": the key is not UTF-8`)
	assertPrints(t, fmt.Sprint(maps.Collect(m.Part("")), slices.Collect(l.Part("")), o.Get()), "map[a:1234567890] [1]small")
	succeeds(t, m.Put("a", "12345678901"), m.Delete("a"), m.Put("b", 1))
}

func TestBadNamesAndOptions(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"", "*", "a/**", "a/", "a\n", strings.Repeat("x", 201)} {
		if _, err := object.NewLong(nil, name); err == nil {
			t.Errorf("%q is taken as a name", name)
		}
	}
	for _, size := range []int{0, object.MaxPartSize + 1} {
		if _, err := object.NewList[int](nil, "l", object.PartSize(size)); err == nil {
			t.Errorf("%d is taken as a size", size)
		}
	}
}

// A slow listener's backlog is bounded, and still adds up to the current state.
func TestSlowListener(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		m := opened(object.NewMap[string, int](nil, "m"))(t)
		goOn, calls, heard := make(chan struct{}), 0, map[string]int{}
		m.Listen(func(c object.MapChange[string, int]) {
			<-goOn
			calls++
			if heard[c.Key] != c.Old {
				t.Errorf("heard %+v after %d", c.Change, heard[c.Key])
			}
			heard[c.Key] = c.New
			if !c.HasNew {
				delete(heard, c.Key)
			}
		})
		for i := 1; i <= 300; i++ {
			key := strings.Repeat("k", 40_000) + strconv.Itoa(i)
			succeeds(t, m.Put(key, i), m.Put("last", i), m.Delete(key))
		}
		close(goOn)
		synctest.Wait()
		assertPrints(t, heard, "map[last:300]")
		if calls > 200 {
			t.Errorf("%d changes have waited", calls)
		}
	})
}

func BenchmarkItems(b *testing.B) {
	for _, size := range []int64{10, 100_000} {
		m := opened(object.NewMap[int64, int](nil, "m", object.PartSize(object.MaxPartSize)))(b)
		l := opened(object.NewList[int64](nil, "l", object.PartSize(object.MaxPartSize)))(b)
		for i := range size {
			succeeds(b, m.Put(i, 1), l.Add(i))
		}
		b.Run(fmt.Sprint("map/", size), func(b *testing.B) {
			for b.Loop() {
				succeeds(b, m.Delete(5), m.Put(5, 1))
			}
		})
		b.Run(fmt.Sprint("list/", size), func(b *testing.B) {
			for b.Loop() {
				succeeds(b, l.Remove(5), l.Add(5))
			}
		})
	}
}

func TestStoppedListenerHearsNoFurtherCopies(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		l := opened(object.NewList[string](nil, "l"))(t)
		succeeds(t, l.Add("a", "a", "a"))
		var heard record
		l.Listen(func(c object.ListChange[string]) {
			heard.add(c.Element)
			l.Close()
		})
		assertPrints(t, heard.take(), "[a]")
	})
}
