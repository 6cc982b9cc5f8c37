package eventloop

import (
	"errors"
	"fmt"
)

// ConsistencyCheck reports violations of the loop's invariants. Tests call it after each step, in the
// loop's goroutine.
func (l *Loop) ConsistencyCheck() error {
	var errs []error
	wrong := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }

	free := make(map[int32]bool, len(l.free))
	for _, slot := range l.free {
		if free[slot] || l.slots[slot] != nil {
			wrong("slot %d is free twice, or taken", slot)
		}
		free[slot] = true
	}
	deadlines := 0
	for i, s := range l.slots {
		switch slot := int32(i); {
		case s == nil:
			if !free[slot] {
				wrong("slot %d is lost", slot)
			}
		case s.loop != l || s.slot != slot || s.fd < 0 || s.handler == nil:
			wrong("the socket in slot %d is closed, or not in this slot", slot)
		case s.timeouts != nil:
			deadlines++
		}
	}

	for _, t := range l.timeouts {
		var last *Socket
		for s := t.first; s != nil && deadlines >= 0; last, s = s, s.next {
			deadlines--
			if s.loop != l || s.timeouts != t || s.prev != last {
				wrong("a socket with a deadline of %v is closed, or not in the list", t.after)
			}
			if last != nil && s.due < last.due {
				wrong("of the deadlines of %v the later one comes first", t.after)
			}
		}
		if t.last != last {
			wrong("the list of deadlines of %v has another end", t.after)
		}
		if t.first != nil && (l.alarmAt == 0 || l.alarmAt > max(t.first.due, 1)) {
			wrong("nothing wakes the loop for a deadline of %v", t.after)
		}
	}
	if deadlines != 0 {
		wrong("the lists lack %d deadlines", deadlines)
	}
	return errors.Join(errs...)
}
