package drain

import (
	"testing"
	"time"

	"golang.org/x/time/rate"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/balancer/internal/tunnel"
	"github.com/halleycomet/halley/internal/web/movewire"
)

// The balancer runs a drain for every cause, except for comets that move their own clients.
func TestDrainsThatAreBegun(t *testing.T) {
	t.Parallel()
	for why, want := range map[lifecycle.Cause]int{
		lifecycle.CauseAdmin: 1, lifecycle.CauseUnlisted: 1, lifecycle.CauseGoodbye: 0, lifecycle.CauseSuperseded: 0, lifecycle.CauseDenied: 0,
	} {
		m := New(nil, nil, nil)
		m.Begin(&fleet.Comet{}, why)
		if got := len(m.takeQueued()); got != want {
			t.Errorf("%q: got %d drains, want %d", why, got, want)
		}
	}
}

func TestDrainBegunTwice(t *testing.T) {
	run(t, nil, func(t *testing.T, f *fixture) {
		first := f.drain(f.a)
		f.Begin(f.a, lifecycle.CauseAdmin)
		pass(time.Second)
		if n := f.numDraining.Load(); f.drainOf(f.a) != first || n != 1 {
			t.Errorf("got %d drains, want only the first", n)
		}
		f.undrain(f.a)
		if f.Status(f.a) != nil || f.IsDraining() || f.IsActive() {
			t.Error("a drain runs after the undrain, want none")
		}
	})
}

// Requests that are routed by address try the draining comet until it has no clients left.
func TestIsBeingEmptied(t *testing.T) {
	run(t, nil, func(t *testing.T, f *fixture) {
		if f.IsBeingEmptied(f.a) {
			t.Error("got true without a drain")
		}
		f.drain(f.a)
		if !f.IsBeingEmptied(f.a) || f.IsBeingEmptied(f.b) {
			t.Error("want true for the draining comet alone")
		}
		pass(Grace + time.Second)
		if f.IsBeingEmptied(f.a) {
			t.Error("got true when all clients have gone")
		}
	})
}

// Polls are interrupted shortly before the deadline, and a drain is done when no client has been seen for a while.
func TestDrainTimes(t *testing.T) {
	t.Parallel()
	c := &fleet.Comet{Load: &fleet.Load{}}
	began := time.Unix(1000, 0)
	dr := &drain{comet: c, tunnels: tunnel.NewSet(), began: began, deadline: began.Add(time.Minute), maxRate: rate.NewLimiter(1, 1)}
	for at, want := range map[time.Duration]bool{57 * time.Second: false, 58 * time.Second: true, time.Hour: true} {
		if got := dr.mustForceMoves(began.Add(at)); got != want {
			t.Errorf("after %v, clients are forced: %v, want %v", at, got, want)
		}
	}
	short := &drain{comet: c, began: began, deadline: began.Add(4 * time.Second)}
	if short.mustForceMoves(began.Add(2900*time.Millisecond)) || !short.mustForceMoves(began.Add(3*time.Second)) {
		t.Error("want clients to be forced in the last quarter of a short drain")
	}
	for _, q := range []struct {
		at, polled time.Duration // after the beginning
		held       int64
		want       bool
	}{
		{time.Second, -time.Hour, 0, false}, // Clients may be between polls.
		{3 * time.Second, -time.Hour, 0, true},
		{3 * time.Second, 2 * time.Second, 0, false},
		{5 * time.Second, 2 * time.Second, 0, true},
		{5 * time.Second, 2 * time.Second, 1, false},
	} {
		c.Load.Held.Store(q.held)
		dr.lastPoll.Store(began.Add(q.polled).UnixNano())
		if got := dr.isQuiet(began.Add(q.at), 0); got != q.want {
			t.Errorf("%+v: got %v", q, got)
		}
	}
	c.Load.Held.Store(0)
	dr.tunnels.Add(new(tunnel.Tunnel))
	if dr.isQuiet(began.Add(time.Hour), 0) {
		t.Error("the drain is quiet with a WebSocket")
	}
	for at, want := range map[time.Duration]time.Duration{0: 20 * time.Second, 50 * time.Second: 10 * time.Second, time.Hour: 2 * drainTick} {
		if got := dr.tunnelClosePeriod(20, began.Add(at)); got != want {
			t.Errorf("after %v, 20 tunnels are closed over %v, want %v", at, got, want)
		}
	}
}

func TestAllPollsAreEndedBeforeTheDeadline(t *testing.T) {
	run(t, nil, func(t *testing.T, f *fixture) {
		dr := f.drain(f.a)
		pass(time.Minute)
		f.locked(func() {
			if got := dr.deadline.Sub(f.allEnded); got != drainForceMargin {
				t.Errorf("the polls were ended %v before the deadline, want %v", got, drainForceMargin)
			}
		})
	})
}

func TestDrainWaitsForTheNextPollOfAClientThatWasAnswered(t *testing.T) {
	run(t, nil, func(t *testing.T, f *fixture) {
		f.a.Load.Busy.Add(1)
		f.drain(f.a)
		pass(5 * time.Second)
		f.NotePoll(f.a)
		pass(usualPollPause)
		if f.Status(f.a).Done {
			t.Error("the drain is done while the client may come back")
		}
		pass(time.Second)
		if !f.Status(f.a).Done {
			t.Error("the drain is not done after the client's session has expired")
		}
	})
}

func TestPausedDrainMovesNobodyAndBeginsAnew(t *testing.T) {
	run(t, nil, func(t *testing.T, f *fixture) {
		f.a.Load.Held.Add(1)
		tunnels := f.openTunnels(1)
		f.drain(f.b)
		f.drain(f.a)
		pass(2 * time.Minute)
		if s := f.Status(f.a); s.Paused == "" || !s.Overdue || len(closedOf(tunnels)) > 0 || f.PlanPoll(f.pollOf(1)) != (Plan{}) {
			t.Errorf("got %+v, want an overdue pause in which nobody leaves", s)
		}
		f.undrain(f.b)
		pass(time.Second)
		if s := f.Status(f.a); s.Paused != "" || time.Until(s.Deadline) < 58*time.Second || s.Tunnels != 1 {
			t.Errorf("got %+v, want a new drain that has moved the WebSocket", s)
		}
	})
}

func TestDrainFollowsTheMovesThatItsCometReports(t *testing.T) {
	run(t, withMoves, func(t *testing.T, f *fixture) {
		report := func(continued, pending int64) {
			f.locked(func() {
				f.report = movewire.Result{Departures: map[movewire.Reason]int64{movewire.Continued: continued}, Pending: pending}
			})
		}
		report(5, 0)
		f.drain(f.a)
		report(7, 1)
		pass(20 * time.Second)
		if s := f.Status(f.a); s.Done || s.Sessions.Continued != 2 {
			t.Errorf("got %+v with %+v, want it to wait, and to count 2 sessions since its beginning", s, s.Sessions)
		}
		report(8, 0)
		pass(time.Second)
		if s := f.Status(f.a); !s.Done || s.Sessions.Continued != 3 {
			t.Errorf("got %+v with %+v, want it done with 3 sessions", s, s.Sessions)
		}
	})
}

func TestDrainThatBeginsAnewKeepsItsCounts(t *testing.T) {
	run(t, nil, func(t *testing.T, f *fixture) {
		f.a.Load.Held.Add(1)
		first := f.drain(f.a)
		f.dismiss(f.pollOf(1))
		f.drain(f.b)
		pass(2 * time.Minute)
		f.undrain(f.b)
		if s := f.Status(f.a); f.drainOf(f.a) == first || s.Polls != 1 {
			t.Errorf("got %+v, want a new drain that counts the poll from before the pause", s)
		}
	})
}
