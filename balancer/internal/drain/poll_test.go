package drain

import (
	"slices"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/internal/web/movewire"
)

// kindOf names what a plan does to its poll.
func kindOf(p Plan) string {
	switch {
	case p.Dismissal != nil:
		return "dismissed"
	case p.HoldAtMost > 0:
		return "shortened"
	case p.IsReleased:
		return "released"
	}
	return "unchanged"
}

func TestPlanOfAPoll(t *testing.T) {
	t.Parallel()
	const afterLastTurn = 50 * time.Second
	for name, c := range map[string]struct {
		change   func(*Poll)
		moves    bool
		release  movewire.Result
		isSilent bool
		after    time.Duration
		want     string
	}{
		"a server without moves":                 {want: "dismissed"},
		"already sent to such a server":          {change: func(p *Poll) { p.WasSent = true }, want: "dismissed"},
		"already sent, and ended":                {change: func(p *Poll) { p.WasSent, p.WasEnded = true, true }, want: "unchanged"},
		"already sent to a comet with moves":     {change: func(p *Poll) { p.WasSent = true }, moves: true, want: "unchanged"},
		"it has followed its session":            {change: func(p *Poll) { p.HasFollowedSession = true }, want: "shortened"},
		"the comet releases the session":         {moves: true, release: movewire.Result{Released: true}, want: "released"},
		"the comet puts the release off":         {moves: true, release: movewire.Result{Later: true}, want: "shortened"},
		"the comet declines":                     {moves: true, want: "dismissed"},
		"the comet is silent":                    {moves: true, isSilent: true, want: "shortened"},
		"the comet is silent when time is short": {moves: true, isSilent: true, after: afterLastTurn, want: "dismissed"},
	} {
		t.Run(name, func(t *testing.T) {
			comet := func(f *fixture) {
				f.movesSessions = c.moves
				f.release = c.release
				f.isSilent = c.isSilent
			}
			run(t, comet, func(t *testing.T, f *fixture) {
				p := f.pollOf(1)
				if plan := f.PlanPoll(p); plan != (Plan{}) {
					t.Errorf("got %+v without a drain, want no change", plan)
				}
				f.drain(f.a)
				pass(c.after)
				if c.change != nil {
					c.change(&p)
				}
				if got := kindOf(f.PlanPoll(p)); got != c.want {
					t.Errorf("the poll is %s, want %s", got, c.want)
				}
				if slices.Contains(f.mayPutOff, c.after == afterLastTurn) {
					t.Errorf("after %v, the comet may put the release off: %v", c.after, f.mayPutOff)
				}
			})
		})
	}
}

func TestOnlyRequestsThatMayMoveLeaveTheFastPath(t *testing.T) {
	run(t, nil, func(t *testing.T, f *fixture) {
		keys := f.pollOf(1).Keys
		f.drain(f.a)
		for _, c := range []struct {
			to           *fleet.Comet
			why          fleet.Reason
			isPoll, want bool
		}{
			{f.a, fleet.ReasonCookie, true, true},
			{f.a, fleet.ReasonCookie, false, false},
			{f.b, fleet.ReasonCookie, true, false},
			{f.b, fleet.ReasonIP, false, true},
		} {
			if got := f.NeedsPlan(keys, fleet.Decision{Comet: c.to, Reason: c.why}, c.isPoll); got != c.want {
				t.Errorf("to %s by %v, a poll: %v: got %v, want %v", c.to.Name, c.why, c.isPoll, got, c.want)
			}
		}
	})
}
