package balancer

import (
	"context"
	"time"

	"golang.org/x/time/rate"

	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/internal/sleep"
)

// A polling client gets its turn when it sends a poll, which on a quiet site is rare. So a drain ends the polls that a comet
// holds, by half-closing their connections: the comet either responds, or keeps the messages for the next poll. Other
// servers, and proxies in front of comets, could lose a message, so their polls are waited for. So are those of a comet
// that does not say whether it is behind a proxy.

// idlePollAge is how long a poll from before the drain is left alone, because the comet may be about to respond to it.
const idlePollAge = 500 * time.Millisecond

// endIdlePolls ends held polls until ctx ends, but only as many as could get a turn.
func (m *drainManager) endIdlePolls(ctx context.Context, dr *drain) {
	pool := backendOf(dr.comet).pool
	// The turns under maxRate are left for the polls that follow.
	endings := rate.NewLimiter(dr.maxRate.Limit(), dr.maxRate.Burst())
	for pause := idlePollAge; sleep.For(ctx, pause); pause = drainTick {
		s := m.fleet.Snapshot()
		canEndPolls := pool.CanHalfClose() && pool.Direct.Load() && dr.comet.Load.Held.Load() > 0
		if !canEndPolls || !dr.mayMoveClients(s) {
			continue
		}
		now := time.Now()
		most := min(dr.room(s), int(endings.TokensAt(now)))
		if n := m.halfClosePolls(pool, most, dr.idleBefore(now)); n > 0 {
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

// halfClosePolls ends up to most polls that were sent by a time, and returns their number. The event loops need not
// look at the time, because they send no polls to a draining comet.
func (b *Balancer) halfClosePolls(to *upstream.Pool, most int, sentBy time.Time) int {
	n := to.HalfClosePolls(most, sentBy)
	if b.fast == nil {
		return n
	}
	released := make(chan int, 1)
	for _, l := range b.fast.loops {
		release := func() {
			if p := l.pools[to]; p != nil {
				released <- p.HalfClosePolls(most - n)
			} else {
				released <- 0
			}
		}
		if n < most && l.events.Post(release) {
			n += <-released
		}
	}
	return n
}

// isEndedPoll reports whether a poll has failed because a drain or a stop has ended it. fail may be nil. Such a poll must not
// dismiss its client, because a late response to it may still bring messages.
func isEndedPoll(fail *upstream.Failure) bool {
	return fail != nil && (fail.Stage == upstream.Released || fail.Stage == upstream.StillHeld)
}
