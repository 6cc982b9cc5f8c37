package balancer

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/upstream"
)

// What follows each failure, for a request that may be sent twice, one that may not, and one whose
// body is gone; the first time, and after all that is worth trying.
func TestAfterFailure(t *testing.T) {
	const redial = time.Second
	want := [upstream.Stages][6]verdict{
		upstream.Refused:        {elsewhere, elsewhere, elsewhere, elsewhere, elsewhere, elsewhere},
		upstream.DialTimeout:    {again, again, again, elsewhere, elsewhere, elsewhere},
		upstream.Unreachable:    {again, again, again, elsewhere, elsewhere, elsewhere},
		upstream.TLSTimeout:     {again, again, again, later, later, later},
		upstream.Full:           {later, later, later, later, later, later},
		upstream.Aside:          {denied, denied, denied, denied, denied, denied},
		upstream.QueueFull:      {later, later, later, later, later, later},
		upstream.QueueTimeout:   {later, later, later, later, later, later},
		upstream.QueueDown:      {elsewhere, elsewhere, elsewhere, elsewhere, elsewhere, elsewhere},
		upstream.Unsent:         {again, again, unsure, unsure, unsure, unsure},
		upstream.Sent:           {again, unsure, unsure, unsure, unsure, unsure},
		upstream.Answering:      {again, unsure, unsure, unsure, unsure, unsure},
		upstream.Timeout:        {unsure, unsure, unsure, unsure, unsure, unsure},
		upstream.Down:           {elsewhere, unsure, unsure, elsewhere, unsure, unsure},
		upstream.Released:       {moveOn, moveOn, moveOn, moveOn, moveOn, moveOn},
		upstream.Kept:           {again, moveOn, moveOn, again, moveOn, moveOn},
		upstream.ClientBroke:    {hangUp, hangUp, hangUp, hangUp, hangUp, hangUp},
		upstream.ClientGone:     {hangUp, hangUp, hangUp, hangUp, hangUp, hangUp},
		upstream.Drained:        {again, moved, moved, again, moved, moved},
		upstream.UnknownSession: {elsewhere, elsewhere, elsewhere, elsewhere, elsewhere, elsewhere},
	}
	no, yes := func() bool { return false }, func() bool { return true }
	for s := range upstream.Stage(upstream.Stages) {
		for i, w := range want[s] {
			f := failed{stage: s, redial: redial, keepsSessions: no, another: no}
			if i%3 > 0 {
				f.idempotency = notIdempotent
			}
			f.spent = i%3 == 2
			if i > 2 {
				f.resent, f.dialing = maxAgain, redial
			}
			if got := f.verdict(); got != w {
				t.Errorf("after %v, %d: %v, want %v", s, i, got, w)
			}

			// Where another comet may take the request, it does instead of a refusal or a doubt.
			f.another = yes
			wantAside := w == denied || w == unsure || w == later && s == upstream.TLSTimeout
			if got := f.verdict(); got != w && !wantAside || (got == aside) != wantAside {
				t.Errorf("after %v, %d, with another comet: %v", s, i, got)
			}

			// A poll that only asks for what waits, since the balancer stops, brings no doubt.
			f.another, f.called = no, true
			if got := f.verdict(); got != w && (w != unsure || got != moveOn) || got == unsure {
				t.Errorf("after %v, %d, called: %v", s, i, got)
			}
		}
	}
	// A comet is dialled for as long as its dials fail, however often it broke before.
	if v := (&failed{stage: upstream.DialTimeout, idempotency: notIdempotent, resent: maxAgain, dialing: redial - 1, redial: redial}).verdict(); v != again {
		t.Errorf("a dial within the time for dialling again: %v", v)
	}
	// One that is spared is asked later, unless another takes the request.
	for other, want := range map[bool]verdict{false: later, true: aside} {
		f := failed{stage: upstream.Unreachable, keepsSessions: yes, another: func() bool { return other }}
		if v := f.verdict(); v != want {
			t.Errorf("spared, another comet %v: %v", other, v)
		}
	}
}

func TestStageNames(t *testing.T) {
	seen := map[string]bool{}
	for s := range upstream.Stage(upstream.Stages) {
		name := s.String()
		if seen[name] || name == "" || name[len(name)-1] == ')' {
			t.Errorf("stage %d is called %q", s, name)
		}
		seen[name] = true
	}
}
