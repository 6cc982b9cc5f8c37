package drain

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"golang.org/x/time/rate"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/balancer/internal/tunnel"
	"github.com/halleycomet/halley/internal/logmsg"
	"github.com/halleycomet/halley/internal/sleep"
	"github.com/halleycomet/halley/internal/web/movewire"
)

const (
	// drainShare is the fraction of the drain time within which every client gets a turn. The rest is for
	// clients that cannot be moved at once.
	drainShare = 0.75
	// Grace is how long a drain waits for requests in transit, and for moved clients to show up, before it counts as done.
	Grace = 2 * time.Second
	// usualPollPause is how long CometD and comets keep a session between two polls by default.
	usualPollPause = 10 * time.Second
	// drainTick is the interval between checks of a drain's progress.
	drainTick = 50 * time.Millisecond
	// drainForceMargin is how long before the deadline the polls that are still held are
	// broken off.
	drainForceMargin = 2 * time.Second
)

// drain takes the clients off one comet, at their pace and within a deadline.
type drain struct {
	// Fixed after construction.
	owner        Owner
	comet        *fleet.Comet
	tunnels      *tunnel.Set
	began        time.Time
	deadline     time.Time
	maxRate      *rate.Limiter // see takeTurn
	minRate      *rate.Limiter // see updateMinRate
	arrivals     *moveArrivals
	keepsClients bool                // nobody is moved: the drain only waits for the clients to go
	forRebalance bool                // it is part of a rebalancing
	disconnects  deferredDisconnects // has a lock of its own
	releases     openReleases        // has a lock of its own
	// departedBefore is what the comet had counted before this drain; see followMoves.
	departedBefore map[movewire.Reason]int64

	// Safe for any goroutine.
	releasing     atomic.Int64                  // pollers that have a turn, and do not count as under way until their comet has replied
	returnedTurns atomic.Int64                  // turns that were given back
	lastPoll      atomic.Int64                  // when one of its polls was last seen, in Unix nanoseconds
	lastDeparture atomic.Int64                  // when a client was last told to leave, likewise
	moved         [NumMethods]atomic.Int64      // see count.go
	reportedPause atomic.Pointer[time.Duration] // the comet's latest movewire.Result.PollPause
	moves         atomic.Pointer[MoveResults]   // nil unless the comet takes part in moves
	paused        atomic.Bool                   // see pause.go
	done          atomic.Bool                   // no active client is left, and none is under way
}

// newDrain creates a drain for c. sessions is an estimate of how many are to leave.
func newDrain(owner Owner, c *fleet.Comet, sessions int64, arrivals *moveArrivals) *drain {
	now := time.Now()
	settings := owner.Settings()
	perSecond := drainRate(settings, sessions)
	return &drain{
		owner: owner, comet: c, tunnels: owner.Tunnels(c), began: now, deadline: now.Add(settings.DrainTime),
		maxRate: rate.NewLimiter(rate.Limit(perSecond), 1+int(perSecond/20)), minRate: rate.NewLimiter(0, 0), arrivals: arrivals,
	}
}

// stillApplies reports whether the comet still drains in this way. A rebalancing ends its drains itself.
func (dr *drain) stillApplies() bool {
	return dr.forRebalance || (dr.comet.Is(lifecycle.Draining) && dr.comet.KeepsClients() == dr.keepsClients)
}

// mustForceMoves reports whether the deadline is near or past, so that clients must be moved without waiting.
func (dr *drain) mustForceMoves(now time.Time) bool {
	return !now.Before(dr.deadline.Add(-dr.forceMargin()))
}

// forceMargin is how long before the deadline polls are broken off.
func (dr *drain) forceMargin() time.Duration {
	return min(drainForceMargin, dr.deadline.Sub(dr.began)/4)
}

// remainingClients counts the polls and tunnels that the comet has through this balancer.
func (dr *drain) remainingClients() (polls, tunnels int64) {
	return dr.comet.Load.Held.Load(), int64(dr.tunnels.Len())
}

// isQuiet reports whether no poll or tunnel is left, and no client that may pause for pollPause can come back. Only the
// polls through this balancer prolong the wait, so other clients of the comet cannot make it endless.
func (dr *drain) isQuiet(now time.Time, pollPause time.Duration) bool {
	polls, tunnels := dr.remainingClients()
	withoutPolls := min(now.Sub(dr.began), now.Sub(time.Unix(0, dr.lastPoll.Load())))
	withoutDepartures := now.Sub(time.Unix(0, dr.lastDeparture.Load()))
	return polls+tunnels == 0 && withoutPolls > max(pollPause, Grace) && withoutDepartures > Grace
}

// pollPause returns how long after its last poll a client can still come back to the draining comet.
func (m *Manager) pollPause(dr *drain) time.Duration {
	if reported := dr.reportedPause.Load(); reported != nil {
		return min(*reported, max(dr.deadline.Sub(dr.began), usualPollPause))
	}
	hasNoSessions := dr.comet.Gossips && dr.comet.Load.Known() == 0
	pollsGoElsewhere := m.owner.SharesSessions(dr.comet) && dr.mayMoveClients(m.fleet.Snapshot())
	if hasNoSessions || pollsGoElsewhere {
		return 0
	}
	return usualPollPause
}

// runDrain drains one comet, until the comet stops draining or is down or gone. It begins anew if the kind of drain
// changes, or if another has begun meanwhile, whose runDrain may have seen this one and given up.
func (m *Manager) runDrain(ctx context.Context, c *fleet.Comet) {
	var restarted *drain
	for c.Is(lifecycle.Draining) && ctx.Err() == nil {
		dr := newDrain(m.owner, c, c.Load.Known(), m.arrivals.newMove())
		dr.keepsClients = c.KeepsClients()
		if restarted != nil {
			dr.continueCounts(restarted)
		} else if !dr.keepsClients {
			dr.departedBefore = m.owner.Report(c).Departures
		}
		if _, drainsAlready := m.drains.LoadOrStore(c, dr); drainsAlready {
			return
		}
		restarted = nil
		if m.emptyComet(ctx, dr) {
			restarted = dr
		}
	}
}

// emptyComet carries out a drain for as long as it applies, also after the last client has left, in case another arrives.
// mustRestart is that of updatePause.
func (m *Manager) emptyComet(ctx context.Context, dr *drain) (mustRestart bool) {
	ctx, cancel := context.WithCancel(ctx)
	c := dr.comet
	m.numDraining.Add(1)
	m.numActive.Add(1)
	var closing sync.WaitGroup
	defer func() {
		c.NoteEmptied(false)
		m.drains.Delete(c)
		m.numDraining.Add(-1)
		m.numActive.Add(-1)
		dr.arrivals.close()
		dr.settleOldReleases(0)
		cancel()
		closing.Wait()
	}()
	polls, tunnels := dr.remainingClients()
	m.log.Info(logmsg.Draining, zap.String("comet", c.Name), zap.Int64("polls", polls), zap.Int64("tunnels", tunnels),
		zap.Int("per_second", int(dr.maxRate.Limit())), zap.Duration("within", dr.deadline.Sub(dr.began)), zap.Bool("keep", dr.keepsClients))
	if !dr.keepsClients {
		closing.Go(func() { m.closeTunnels(ctx, dr) })
		closing.Go(func() { m.endIdlePolls(ctx, dr) })
		closing.Go(func() { dr.disconnectDismissed(ctx) })
	}
	movesSessions := !dr.keepsClients && m.fleet.MoveKey(c) != ""
	if movesSessions {
		closing.Go(func() { m.followMoves(ctx, dr) })
	}
	for forced, warned := false, false; waitDrainTick(ctx); {
		if !dr.stillApplies() {
			m.logDrainEnd(dr, logmsg.DrainEnded)
			return false
		}
		now := time.Now()
		moved := dr.arrivals.advance()
		if m.updatePause(dr, now) {
			return true
		}
		dr.updateMinRate(now)
		if !warned && moved.denied > 0 {
			warned = true
			m.log.Warn("moved clients are denied a new session; if only this server has their logins, use drain --keep", zap.String("comet", c.Name))
		}
		if !forced && dr.mustForceMoves(now) && dr.mayMoveClients(m.fleet.Snapshot()) {
			forced = true
			m.owner.EndAllPolls(c, movesSessions)
		}
		done := dr.isQuiet(now, m.pollPause(dr)) && moved.underWay == 0 && !dr.awaitsMoves()
		if done {
			dr.settleOldReleases(0)
		} else {
			dr.settleOldReleases(releaseOutcomeTime)
		}
		if !dr.keepsClients && (done || forced) {
			c.NoteEmptied(true)
		}
		if was := dr.done.Swap(done); done && !was {
			m.logDrainEnd(dr, logmsg.Drained)
		}
	}
	return false
}

func (m *Manager) logDrainEnd(dr *drain, what string) {
	polls, tunnels := dr.remainingClients()
	s := dr.status()
	m.log.Info(what, zap.String("comet", dr.comet.Name), zap.Int64("polls", s.Polls), zap.Int64("tunnels", s.Tunnels),
		zap.Int64("forced", s.Forced), zap.Int("denied", s.Denied),
		zap.Int64("polls_left", polls), zap.Int64("tunnels_left", tunnels), zap.Int64("uploads_left", s.Uploads),
		zap.Int64("downloads_left", s.Downloads), zap.Stringer("state", dr.comet.State()), zap.Duration("after", time.Since(dr.began)))
}

// waitDrainTick waits until it is time to look again. It returns false if ctx has ended.
func waitDrainTick(ctx context.Context) bool { return sleep.For(ctx, drainTick) }
