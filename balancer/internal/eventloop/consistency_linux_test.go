package eventloop

import (
	"strings"
	"testing"
	"time"
)

// The check that all other tests rely on finds what is broken on purpose.
func TestConsistencyCheck(t *testing.T) { everyKind(t, testConsistencyCheck) }

func testConsistencyCheck(t *testing.T, adopted adopter) {
	for _, c := range []struct {
		want   string
		damage func(l *Loop, all []*Socket) (repair func())
	}{
		{"is lost", func(l *Loop, _ []*Socket) func() {
			free := l.free
			l.free = nil
			return func() { l.free = free }
		}},
		{"free twice, or taken", func(l *Loop, all []*Socket) func() {
			l.free = append(l.free, all[1].slot)
			return func() { l.free = l.free[:len(l.free)-1] }
		}},
		{"not in this slot", func(_ *Loop, all []*Socket) func() {
			all[1].slot++
			return func() { all[1].slot-- }
		}},
		{"lack 1 deadlines", func(l *Loop, all []*Socket) func() {
			in := l.Timeouts(time.Hour)
			all[3].timeouts = in
			return func() { all[3].timeouts = nil }
		}},
		{"the later one comes first", func(_ *Loop, all []*Socket) func() {
			all[1].due += time.Hour
			return func() { all[1].due -= time.Hour }
		}},
		{"has another end", func(l *Loop, all []*Socket) func() {
			l.Timeouts(time.Hour).last = all[1]
			return func() { l.Timeouts(time.Hour).last = all[2] }
		}},
		{"nothing wakes the loop", func(l *Loop, _ []*Socket) func() {
			at := l.alarmAt
			l.alarmAt = 0
			return func() { l.alarmAt = at }
		}},
	} {
		t.Run(c.want, func(t *testing.T) {
			l, _ := startLoop(t)
			var all []*Socket
			for range 4 {
				_, s := adopted(t, l, handlerFunc(func(*Socket, Events) {}))
				all = append(all, s)
			}
			do(t, l, func() {
				all[0].Close() // whose slot is free
				l.Timeouts(time.Hour).Set(all[1])
				l.Timeouts(time.Hour).Set(all[2])
			})
			do(t, l, func() {
				repair := c.damage(l, all)
				defer repair()
				if err := l.ConsistencyCheck(); err == nil || !strings.Contains(err.Error(), c.want) {
					t.Errorf("found %v", err)
				}
			})
		})
	}
}
