package park

import (
	"strings"
	"testing"
	"time"
)

// The check that the other tests rely on finds what is broken on purpose.
func TestConsistencyCheck(t *testing.T) {
	t.Parallel()
	s := startSite(t, time.Hour)
	idle, held := s.connect(), s.connect()
	idle.ask("/1")
	idle.hear("/1")
	held.ask("/hold")
	v := s.take()
	s.await("one of each", func(n Stats) bool { return n.Idle == 1 && n.Held == 1 })
	for _, c := range []struct {
		want   string
		damage func(idle, held *Conn) (repair func())
	}{
		{"one is not in the list", func(idle, held *Conn) func() {
			idle.prev = held
			return func() { idle.prev = nil }
		}},
		{"has a goroutine", func(idle, _ *Conn) func() {
			idle.released = false
			return func() { idle.released = true }
		}},
		{"nothing tells that its client hangs up", func(_, held *Conn) func() {
			polled := held.polled
			held.polled = nil
			return func() { held.polled = polled }
		}},
		{"behind one that has been answered", func(idle, _ *Conn) func() {
			idle.answered = make(chan struct{})
			return func() { idle.answered = nil }
		}},
		{"another end", func(idle, held *Conn) func() {
			s.pool.idle.last = held
			return func() { s.pool.idle.last = idle }
		}},
		{"left after the end", func(_, _ *Conn) func() {
			s.pool.empty = make(chan struct{})
			close(s.pool.empty)
			return func() { s.pool.empty = nil }
		}},
	} {
		change := func(f func()) {
			s.pool.mu.Lock()
			defer s.pool.mu.Unlock()
			f()
		}
		var repair func()
		change(func() { repair = c.damage(s.pool.idle.first, v.conn) })
		if err := s.pool.ConsistencyCheck(); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: found %v", c.want, err)
		}
		change(repair)
	}
	if err := s.pool.ConsistencyCheck(); err != nil {
		t.Error(err)
	}
	v.answer("held")
	held.hear("held")
}
