package healthcheck

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
)

func TestJudge(t *testing.T) {
	for _, c := range []struct {
		name    string
		before  Record
		state   lifecycle.State
		result  Result
		event   lifecycle.Event
		why     lifecycle.Cause
		happens bool
		after   Record
	}{
		{"first success", Record{}, lifecycle.Unknown, OK, lifecycle.EventAnswers, lifecycle.CauseAnswers, true, Record{oks: 1}},
		{"first failure", Record{}, lifecycle.Unknown, Failed, lifecycle.EventFails, lifecycle.CauseChecksFailed, true, Record{fails: 1}},
		{"one failure", Record{oks: 9}, lifecycle.Healthy, Failed, lifecycle.EventDoubt, lifecycle.CauseCheck, true, Record{fails: 1}},
		{"two failures", Record{fails: 1}, lifecycle.Healthy, Failed, lifecycle.EventFails, lifecycle.CauseChecksFailed, true, Record{fails: 2}},
		{"a success between", Record{fails: 1}, lifecycle.Healthy, OK, lifecycle.EventAnswers, lifecycle.CauseAnswers, true, Record{oks: 1}},
		{"refused", Record{}, lifecycle.Healthy, Refused, lifecycle.EventFails, lifecycle.CauseRefused, true, Record{fails: 1}},
		{"given up, one failure", Record{GivenUp: true}, lifecycle.Healthy, Failed, lifecycle.EventDoubt, lifecycle.CauseCheck, true, Record{fails: 1, GivenUp: true}},
		{"given up, two failures", Record{GivenUp: true, fails: 1}, lifecycle.Suspect, Failed, lifecycle.EventFails, lifecycle.CauseGivenUp, true, Record{fails: 2, GivenUp: true}},
		{"given up, refused", Record{GivenUp: true}, lifecycle.Healthy, Refused, lifecycle.EventFails, lifecycle.CauseRefused, true, Record{fails: 1, GivenUp: true}},
		{"given up, and answers", Record{GivenUp: true}, lifecycle.Healthy, OK, lifecycle.EventAnswers, lifecycle.CauseAnswers, true, Record{oks: 1, GivenUp: true}},
		{"down, one success of three", Record{}, lifecycle.Down, OK, 0, "", false, Record{oks: 1}},
		{"down, three successes", Record{oks: 2}, lifecycle.Down, OK, lifecycle.EventAnswers, lifecycle.CauseAnswers, true, Record{oks: 3}},
		{"suspect, one success of three", Record{fails: 1}, lifecycle.Suspect, OK, 0, "", false, Record{oks: 1}},
		{"suspect, three successes", Record{oks: 2}, lifecycle.Suspect, OK, lifecycle.EventAnswers, lifecycle.CauseAnswers, true, Record{oks: 3}},
		{"suspect, too soon", Record{oks: 2, probationEnd: time.Unix(101, 0)}, lifecycle.Suspect, OK, lifecycle.EventProbation, lifecycle.CauseProbation, true, Record{oks: 3, probationEnd: time.Unix(101, 0)}},
		{"down, too soon", Record{oks: 2, probationEnd: time.Unix(101, 0)}, lifecycle.Down, OK, lifecycle.EventProbation, lifecycle.CauseProbation, true, Record{oks: 3, probationEnd: time.Unix(101, 0)}},
		{"down, not too soon", Record{oks: 2, probationEnd: time.Unix(99, 0)}, lifecycle.Down, OK, lifecycle.EventAnswers, lifecycle.CauseAnswers, true, Record{oks: 3, probationEnd: time.Unix(99, 0)}},
		{"suspect, a failure between", Record{oks: 2}, lifecycle.Suspect, Failed, lifecycle.EventDoubt, lifecycle.CauseCheck, true, Record{fails: 1}},
		{"suspect, the second failure", Record{fails: 1}, lifecycle.Suspect, Failed, lifecycle.EventFails, lifecycle.CauseChecksFailed, true, Record{fails: 2}},
	} {
		h := c.before
		e, why, happens := h.Judge(c.state, c.result, 2, 3, time.Unix(100, 0))
		if happens != c.happens || why != c.why || (happens && e != c.event) || h != c.after {
			t.Errorf("%s: %v %q %v %+v", c.name, e, why, happens, h)
		}
	}
}

// A change of state resets the counts, except for the failure that made the comet suspect. A long healthy period resets
// the relapses.
func TestNoteTransition(t *testing.T) {
	now := time.Unix(1000, 0)
	for _, c := range []struct {
		from, to lifecycle.State
		before   Record
		after    Record
	}{
		{lifecycle.Healthy, lifecycle.Suspect, Record{fails: 1, oks: 3}, Record{fails: 1}},
		{lifecycle.Suspect, lifecycle.Down, Record{fails: 2, oks: 3}, Record{}},
		{lifecycle.Down, lifecycle.Suspect, Record{oks: 3}, Record{}},
		{lifecycle.Suspect, lifecycle.Healthy, Record{fails: 1, oks: 3}, Record{healthySince: now}},
		{lifecycle.Healthy, lifecycle.Healthy, Record{fails: 1, oks: 3}, Record{fails: 1, oks: 3}},
		{lifecycle.Healthy, lifecycle.Down, Record{relapses: 3, healthySince: now.Add(-relapseWindow)}, Record{healthySince: now.Add(-relapseWindow)}},
		{lifecycle.Healthy, lifecycle.Down, Record{relapses: 1, healthySince: now.Add(-time.Second)}, Record{relapses: 2, healthySince: now.Add(-time.Second), probationEnd: now.Add(2 * time.Second)}},
	} {
		h := c.before
		h.NoteTransition(c.from, c.to, now)
		if h != c.after {
			t.Errorf("%v to %v: %+v, want %+v", c.from, c.to, h, c.after)
		}
	}
}
