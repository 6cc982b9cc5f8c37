package sessions

import (
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// tableOf is a table with room for so many sessions.
func tableOf(sessions int) *Learnt {
	events := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "events"}, []string{"event"})
	return NewLearnt(func() (int, time.Duration) { return sessions, 5 * time.Minute }, events)
}

func counted(t *testing.T, c prometheus.Counter) float64 {
	t.Helper()
	var d dto.Metric
	if err := c.Write(&d); err != nil {
		t.Fatal(err)
	}
	return d.GetCounter().GetValue()
}

// The least recently used goes first, what is not used expires, and each is counted.
func TestLearntTable(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		events := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "events"}, []string{"event"})
		room := 3
		l := NewLearnt(func() (int, time.Duration) { return room, 5 * time.Minute }, events)
		const none, a, b = sticky.Tag(""), sticky.Tag("aaaaaaaa"), sticky.Tag("bbbbbbbb")
		has := func(id string, want sticky.Tag) {
			t.Helper()
			tag, ok := l.Find(id)
			if ok != (want != none) || (ok && tag != want) {
				t.Errorf("%s: %s, %v", id, tag, ok)
			}
		}
		has("a", none)
		for _, id := range []string{"a", "b", "c"} {
			l.Learn(id, a)
		}
		has("a", a)
		l.Learn("d", b) // b was not used for longest
		has("b", none)
		has("d", b)
		l.Learn("d", a) // the comet says so
		has("d", a)

		time.Sleep(4 * time.Minute)
		has("a", a)
		time.Sleep(4 * time.Minute)
		has("a", a) // each use gives it the whole time anew
		has("c", none)
		l.Learn("e", a)
		if n := l.Len(); n != 2 {
			t.Errorf("%d entries: the dead are still there", n)
		}
		for _, id := range []string{"f", "g", "h"} {
			l.Learn(id, a)
		}
		room = 1
		l.Learn("i", b)
		has("i", b)
		if l.Len() != 1 {
			t.Errorf("%d entries of 1", l.Len())
		}
		l.Learn(strings.Repeat("x", maxID+1), a)
		room = 0
		l.Learn("j", a)
		if l.Len() != 1 {
			t.Errorf("%d entries", l.Len())
		}
		for event, want := range map[string]float64{"learnt": 10, "hit": 6, "miss": 2, "evicted": 6, "expired": 2, "unreadable": 1} {
			if n := counted(t, events.WithLabelValues(event)); n != want {
				t.Errorf("%s: %v, want %v", event, n, want)
			}
		}
	})
}

// Expired entries are removed faster than new ones are added.
func TestLearntDead(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		l := tableOf(100)
		const c = sticky.Tag("aaaaaaaa")
		for _, id := range strings.Fields("a b c d e f g h") {
			l.Learn(id, c)
		}
		time.Sleep(5*time.Minute + time.Second)
		for i, id := range strings.Fields("s t u v") {
			l.Learn(id, c)
			if l.Len() != 7-i {
				t.Errorf("%d entries", l.Len())
			}
		}
		l.Learn("w", c)
		if l.Len() != 5 {
			t.Errorf("%d entries, of which all live", l.Len())
		}
	})
}

// BenchmarkLearnt is what asking costs when all processors ask at once.
func BenchmarkLearnt(b *testing.B) {
	l := tableOf(100_000)
	ids := make([]string, 100_000)
	for i := range ids {
		ids[i] = fmt.Sprintf("%027d", i)
		l.Learn(ids[i], "aaaaaaaa")
	}
	var next atomic.Int64
	b.ReportAllocs()
	b.RunParallel(func(pb *testing.PB) {
		for i := int(next.Add(7919)); pb.Next(); i += 7919 {
			l.Find(ids[i%len(ids)])
		}
	})
}

// A session takes as much memory as the documentation says.
func TestLearntMemory(t *testing.T) {
	const n = 50_000
	l := tableOf(n)
	heap := func() uint64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC()
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	before := heap()
	for i := range n {
		l.Learn(fmt.Sprintf("%027d", i), "aaaaaaaa")
	}
	each := (heap() - before) / n
	t.Logf("%d bytes a session", each)
	if each > 250 {
		t.Errorf("%d bytes a session", each)
	}
	runtime.KeepAlive(l)
}

// What a client says can neither change an entry nor push one out, and renews only a session on its own comet.
func TestClaimAndRenew(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		const a, b = sticky.Tag("aaaaaaaa"), sticky.Tag("bbbbbbbb")
		l := tableOf(2)
		has := func(want map[string]sticky.Tag) {
			t.Helper()
			for id, tag := range want {
				if got, _ := l.Find(id); got != tag {
					t.Errorf("%s is on %q, want %q", id, got, tag)
				}
			}
		}
		l.Learn("known", a)
		l.Renew("unknown", b)
		for _, id := range []string{"known", "new", "too many"} {
			l.Claim(id, b)
		}
		has(map[string]sticky.Tag{"known": a, "new": b, "too many": "", "unknown": ""})
		time.Sleep(4 * time.Minute)
		l.Renew("known", a)
		l.Renew("new", a)
		time.Sleep(4 * time.Minute)
		has(map[string]sticky.Tag{"known": a, "new": ""})
	})
}
