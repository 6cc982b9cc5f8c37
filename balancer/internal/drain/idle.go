package drain

import (
	"context"
	"time"

	"golang.org/x/time/rate"

	"github.com/halleycomet/halley/internal/sleep"
)

// A polling client gets its turn when it sends a poll, which on a quiet site is rare. So a drain ends the polls that a comet
// holds, as far as its owner can do that without losing a message.

// idlePollAge is how long a poll from before the drain is left alone, because the comet may be about to respond to it.
const idlePollAge = 500 * time.Millisecond

// endIdlePolls ends held polls until ctx ends, but only as many as could get a turn.
func (m *Manager) endIdlePolls(ctx context.Context, dr *drain) {
	// The turns under maxRate are left for the polls that follow.
	endings := rate.NewLimiter(dr.maxRate.Limit(), dr.maxRate.Burst())
	for pause := idlePollAge; sleep.For(ctx, pause); pause = drainTick {
		s := m.fleet.Snapshot()
		if dr.comet.Load.Held.Load() == 0 || !dr.mayMoveClients(s) {
			continue
		}
		now := time.Now()
		most := min(dr.room(s), int(endings.TokensAt(now)))
		if n := m.owner.EndIdlePolls(dr.comet, most, dr.idleBefore(now)); n > 0 {
			endings.AllowN(now, n)
			dr.lastPoll.Store(now.UnixNano())
		}
	}
}

// idleBefore returns the time up to which a poll must have been sent to be ended. Later polls return soon by themselves,
// because the drain has shortened them, unless it was paused.
func (dr *drain) idleBefore(now time.Time) time.Time {
	if overdue := now.Add(-maxHoldWithoutTurn - idlePollAge); overdue.After(dr.began) {
		return overdue
	}
	return dr.began
}
