package engine

import (
	"errors"
	"io/fs"
	"syscall"
	"testing"
)

func TestWhichFindingsStopTheServer(t *testing.T) {
	t.Parallel()
	const never = -1
	a, b := errors.New("a"), errors.New("b")
	shortage, unreadable := &fs.PathError{Err: syscall.EMFILE}, &fs.PathError{Err: syscall.EIO}
	for name, c := range map[string]struct {
		checks             [][]error
		replica            bool
		healthyAt, stopsAt int
	}{
		"the same twice":          {[][]error{{a}, {b, a}}, false, never, 1},
		"NATS at work":            {[][]error{{a}, {b}, {nil}, {b}}, false, 0, never},
		"too many open files":     {[][]error{{shortage}, {shortage}}, false, 0, never},
		"a failing disk":          {[][]error{{shortage, unreadable}, {shortage, unreadable}}, false, 0, 1},
		"a replica that recovers": {[][]error{{a}, {a}, {a}, {nil}}, true, 3, never},
		"one that stays damaged":  {[][]error{{a}, {a}, {a}, {a}}, true, 2, 3},
	} {
		w := watcher{logs: &logSet{replica: c.replica}}
		for i, findings := range c.checks {
			if err := w.judgeFindings(findings, i == c.healthyAt); errors.Is(err, errSuspect) != (i == c.stopsAt) {
				t.Errorf("%s, check %d: %v", name, i, err)
			}
		}
	}
}
