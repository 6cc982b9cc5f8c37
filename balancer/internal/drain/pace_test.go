package drain

import (
	"testing"
	"time"

	"golang.org/x/time/rate"

	"github.com/halleycomet/halley/balancer/internal/fleet"
)

func TestDrainRates(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		sessions int64
		want     int
	}{
		"as configured":                 {10, 50},
		"in three quarters of its time": {7500, 1000},
	} {
		t.Run(name, func(t *testing.T) {
			settings := func(f *fixture) { f.settings = Settings{DrainTime: 10 * time.Second, DrainRate: 50} }
			run(t, settings, func(t *testing.T, f *fixture) {
				f.a.Load.Busy.Add(c.sessions)
				got := f.drain(f.a).maxRate
				if wantBurst := 1 + c.want/20; got.Limit() != rate.Limit(c.want) || got.Burst() != wantBurst {
					t.Errorf("got %v a second and %d at once, want %d and %d", got.Limit(), got.Burst(), c.want, wantBurst)
				}
			})
		})
	}
}

func TestAtMostOneBurstOfReturnedTurnsIsKept(t *testing.T) {
	t.Parallel()
	dr := &drain{maxRate: rate.NewLimiter(0, 2)}
	takeAll := func() (turns int) {
		for dr.takeTurn() {
			turns++
		}
		return turns
	}
	if got := takeAll(); got != 2 {
		t.Fatalf("got %d turns, want 2", got)
	}
	for range 5 {
		dr.returnTurn()
	}
	if got := takeAll(); got != 2 {
		t.Errorf("got %d turns after 5 were returned, want 2", got)
	}
}

func TestClientsLeaveAsOthersArrive(t *testing.T) {
	run(t, withRate(1000), func(t *testing.T, f *fixture) {
		f.drain(f.a)
		left := 0
		dismissAll := func() int {
			before := left
			for isDismissed := true; isDismissed && left < 40; {
				if isDismissed, _ = f.dismiss(f.pollOf(left)); isDismissed {
					left++
				}
			}
			return left - before
		}
		first := dismissAll()
		if first == 0 || first > 10 {
			t.Fatalf("%d clients have left before any has arrived, want 1 to 10", first)
		}
		for n := range first {
			f.arrive(f.Identify(f.pollOf(n).Keys))
		}
		if got := dismissAll(); got < first {
			t.Errorf("%d clients have left after %d have arrived, want at least as many", got, first)
		}
	})
}

func TestIdlePollsAreEndedAtTheDrainsRate(t *testing.T) {
	run(t, withRate(2), func(t *testing.T, f *fixture) {
		f.a.Load.Held.Add(50)
		f.drain(f.a)
		for _, step := range []struct {
			after time.Duration
			want  int
		}{{idlePollAge - drainTick, 0}, {5*time.Second + 2*drainTick, 11}} {
			pass(step.after)
			f.locked(func() {
				if f.idleEndings != step.want {
					t.Errorf("got %d ended polls after another %v, want %d", f.idleEndings, step.after, step.want)
				}
			})
		}
	})
}

func TestPollWithoutATurnIsShortened(t *testing.T) {
	run(t, withRate(1), func(t *testing.T, f *fixture) {
		dr := f.drain(f.a)
		dr.takeTurn()
		plan := f.PlanPoll(f.pollOf(1))
		if plan.Dismissal != nil || plan.HoldAtMost < time.Second || plan.HoldAtMost > 3*time.Second {
			t.Errorf("got %+v, want the poll to be held for 1 to 3 s", plan)
		}
		if dr.lastPoll.Load() == 0 {
			t.Error("the drain does not wait for the client")
		}
	})
}

// Routing by address also brings in clients that were already moved.
func TestPollOfAnotherCometsClientUsesUpNoTurn(t *testing.T) {
	run(t, withRate(1), func(t *testing.T, f *fixture) {
		dr := f.drain(f.a)
		stranger := f.pollOf(1)
		stranger.To.Reason = fleet.ReasonDraining
		for range 5 {
			ds := f.PlanPoll(stranger).Dismissal
			if ds == nil {
				t.Fatal("got no turn, want the one that was given back")
			}
			ds.Cancel()
		}
		if dr.lastPoll.Load() != 0 {
			t.Error("the drain waits for a client that was moved")
		}
	})
}

func TestPollsThatHaveTheirTurnsTogetherStillWaitForArrivals(t *testing.T) {
	run(t, withRate(1000), func(t *testing.T, f *fixture) {
		f.drain(f.a)
		var plans []Plan
		for n := range 40 {
			plans = append(plans, f.PlanPoll(f.pollOf(n)))
		}
		for n, plan := range plans {
			if p := f.pollOf(n); plan.Dismissal != nil {
				plan.Dismissal.Conclude(p.Keys, p.To, f.accepted())
			}
		}
		if got := f.Status(f.a).Polls; got == 0 || got > 10 {
			t.Errorf("got %d moved clients before any has arrived, want 1 to 10", got)
		}
	})
}

func TestClientsLeaveWithoutArrivalsIfTheDeadlineRequiresIt(t *testing.T) {
	run(t, withRate(1000), func(t *testing.T, f *fixture) {
		f.a.Load.Held.Add(4500) // That is 100 a second until the last turn.
		f.drain(f.a)
		pass(10 * drainTick)
		for n := range 40 {
			f.dismiss(f.pollOf(n))
		}
		if got := f.Status(f.a).Polls; got < 25 {
			t.Errorf("got %d moved clients, want at least the 25 of a quarter of a second", got)
		}
	})
}
