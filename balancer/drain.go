package balancer

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"golang.org/x/time/rate"

	"github.com/halleycomet/halley/balancer/internal/arrival"
	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/balancer/internal/tunnel"
	"github.com/halleycomet/halley/internal/logmsg"
	"github.com/halleycomet/halley/internal/reasons"
	"github.com/halleycomet/halley/internal/sleep"
	"github.com/halleycomet/halley/internal/web/movewire"
)

const (
	// drainShare is the fraction of the drain time within which every client gets a turn. The rest is for
	// clients that cannot be moved at once.
	drainShare = 0.75
	// drainGrace is how long a drain waits for requests in transit, and for moved clients to show up, before it counts as done.
	drainGrace = 2 * time.Second
	// usualPollPause is how long CometD and comets keep a session between two polls by default.
	usualPollPause = 10 * time.Second
	// drainTick is the interval between checks of a drain's progress.
	drainTick = 50 * time.Millisecond
	// drainForceMargin is how long before the deadline the polls that are still held are
	// broken off.
	drainForceMargin = 2 * time.Second
)

// drain moves the clients of one comet to others, at their pace (drain_pace.go) and within a deadline. Meanwhile the
// fleet gives the comet no new sessions. Polls take turns as they arrive (drain_poll.go), and tunnels are
// closed one by one.
//
// A comet that has said goodbye, or denies handshakes because it is leaving, gets no drain. It moves its
// own clients, since it knows which messages are queued for them.
type drain struct {
	// Fixed after construction.
	comet        *fleet.Comet
	began        time.Time
	deadline     time.Time
	maxRate      *rate.Limiter // see takeMoveToken
	minRate      *rate.Limiter // see updateMinRate
	arrivals     *arrival.Move
	releasing    atomic.Int64        // These pollers have a turn, but do not count as under way until their comet has replied.
	keepsClients bool                // nobody is moved: the drain only waits for the clients to go
	forRebalance bool                // it is part of a rebalancing
	disconnects  deferredDisconnects // has a lock of its own
	releases     openReleases        // has a lock of its own
	// departedBefore is what the comet had counted before this drain; see followMoves.
	departedBefore map[movewire.Reason]int64

	// Safe for any goroutine.
	returnedTurns atomic.Int64                  // turns that were given back
	lastPoll      atomic.Int64                  // when one of its polls was last seen, in Unix nanoseconds
	lastDeparture atomic.Int64                  // when a client was last told to leave, likewise
	moved         [numMoveMethods]atomic.Int64  // see drain_count.go
	reportedPause atomic.Pointer[time.Duration] // the comet's latest movewire.Result.PollPause
	moves         atomic.Pointer[MoveResults]   // nil unless the comet takes part in moves
	paused        atomic.Bool                   // see drain_pause.go
	done          atomic.Bool                   // no active client is left, and none is under way
}

// newDrain creates a drain for c. sessions is an estimate of its session count.
func newDrain(c *fleet.Comet, cfg *Config, sessions int64, arrivals *arrival.Move) *drain {
	now := time.Now()
	perSecond := drainRate(cfg, sessions)
	return &drain{
		comet: c, began: now, deadline: now.Add(cfg.DrainTime),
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

// tunnelClosePeriod returns the time over which to close n tunnels: at the drain's rate, but within its deadline.
// Tunnels that open after the deadline get a short window.
func (dr *drain) tunnelClosePeriod(n int, now time.Time) time.Duration {
	window := time.Duration(float64(n) / float64(dr.maxRate.Limit()) * float64(time.Second))
	return max(min(window, dr.deadline.Sub(now)), 2*drainTick)
}

// remainingClients counts the polls and tunnels that the comet has through this balancer.
func (dr *drain) remainingClients() (polls, tunnels int64) {
	return dr.comet.Load.Held.Load(), int64(backendOf(dr.comet).tunnels.Len())
}

// notePollForDrain records that c has answered a poll. If c drains, the drain waits for that client's next poll. A
// shared session has moved with this answer, since that poll goes to another server.
func (m *drainManager) notePollForDrain(c *fleet.Comet) {
	dr := backendOf(c.Current()).drain.Load()
	if dr == nil {
		return
	}
	dr.lastPoll.Store(time.Now().UnixNano())
	if m.live.sharesSessions(c) && dr.mayMoveClients(m.fleet.Snapshot()) {
		dr.countMoved(movedByPoll)
	}
}

// isQuiet reports whether no poll or tunnel is left, and no client that may pause for pollPause can come back. Only the
// polls through this balancer prolong the wait, so other clients of the server cannot make it endless.
func (dr *drain) isQuiet(now time.Time, pollPause time.Duration) bool {
	polls, tunnels := dr.remainingClients()
	withoutPolls := min(now.Sub(dr.began), now.Sub(time.Unix(0, dr.lastPoll.Load())))
	withoutDepartures := now.Sub(time.Unix(0, dr.lastDeparture.Load()))
	return polls+tunnels == 0 && withoutPolls > max(pollPause, drainGrace) && withoutDepartures > drainGrace
}

// pollPause returns how long after its last poll a client can still come back to the draining server.
func (m *drainManager) pollPause(dr *drain) time.Duration {
	if reported := dr.reportedPause.Load(); reported != nil {
		return min(*reported, max(dr.deadline.Sub(dr.began), usualPollPause))
	}
	hasNoSessions := dr.comet.Gossips && dr.comet.Load.Known() == 0
	pollsGoElsewhere := m.live.sharesSessions(dr.comet) && dr.mayMoveClients(m.fleet.Snapshot())
	if hasNoSessions || pollsGoElsewhere {
		return 0
	}
	return usualPollPause
}

// DrainStatus is the progress of draining a comet, as far as this balancer moves its clients.
type DrainStatus struct {
	// Began is when draining began, Deadline when its time is over.
	Began    time.Time `json:"began"`
	Deadline time.Time `json:"deadline"`
	// Polls and Tunnels count the clients that have left, with or without their sessions, over long-polling and over WebSocket.
	Polls   int64 `json:"polls"`
	Tunnels int64 `json:"tunnels"`
	// Forced counts the polls among them that were cut off, so that their clients may miss a message.
	Forced int64 `json:"forced"`
	// Denied counts the moved clients whose next handshake was refused for good, as when only this comet has their login.
	Denied int `json:"denied"`
	// Sessions is nil unless the server is one of Halley's comets whose sessions can move.
	Sessions *MoveResults `json:"sessions,omitempty"`
	// Uploads counts the requests with a body, other than Bayeux messages, that the comet has not finished.
	Uploads int64 `json:"uploads"`
	// Downloads counts the other application requests that it has not finished, such as downloads and slow pages.
	Downloads int64 `json:"downloads"`
	// Keep reports whether the clients stay; see [Balancer.DrainKeepingClients].
	Keep bool `json:"keep,omitempty"`
	// Paused says in a sentence why no clients are moved at the moment. It is empty unless the drain is paused.
	Paused string `json:"paused,omitempty"`
	// Overdue reports whether the drain is still paused after Deadline. It begins anew when the pause ends.
	Overdue bool `json:"overdue,omitempty"`
	// Done reports whether no poll, WebSocket or upload is left, no polling client can come back, and no moved client waits for
	// its new session. Downloads are waited for only until Deadline, because an event stream never ends, unless the clients stay anyway.
	Done bool `json:"done"`
}

func (dr *drain) status() *DrainStatus {
	if dr == nil {
		return nil
	}
	uploads, downloads := dr.comet.Load.Uploads.Load(), dr.comet.Load.Downloads.Load()
	awaitsRequests := uploads > 0 || (downloads > 0 && (dr.keepsClients || time.Now().Before(dr.deadline)))
	s := &DrainStatus{
		Began: dr.began, Deadline: dr.deadline, Polls: dr.moved[movedByPoll].Load(), Tunnels: dr.moved[movedByTunnel].Load(),
		Forced: dr.moved[movedByForce].Load(), Denied: dr.arrivals.Progress().Denied, Uploads: uploads, Downloads: downloads, Keep: dr.keepsClients,
		Sessions: dr.moves.Load(),
		Done:     dr.done.Load() && !awaitsRequests && dr.keepsClients == dr.comet.KeepsClients(),
	}
	if dr.paused.Load() {
		s.Paused = reasons.Explain(reasonNoOtherServer)
		s.Overdue = time.Now().After(dr.deadline)
	}
	return s
}

// runDrain drains one comet, until the comet stops draining or is down or gone. It begins anew if the kind of drain
// changes, or if another has begun meanwhile, whose runDrain may have seen this one and given up.
func (m *drainManager) runDrain(ctx context.Context, c *fleet.Comet) {
	var restarted *drain
	for c.Is(lifecycle.Draining) && ctx.Err() == nil {
		dr := newDrain(c, m.live.conf(), c.Load.Known(), m.arrivals.NewMove())
		dr.keepsClients = c.KeepsClients()
		if restarted != nil {
			dr.continueCounts(restarted)
		} else if !dr.keepsClients {
			dr.departedBefore = m.giveOrder(c, movewire.Report, "").Departures
		}
		if !backendOf(c).drain.CompareAndSwap(nil, dr) {
			return // it drains already
		}
		restarted = nil
		if m.emptyComet(ctx, dr) {
			restarted = dr
		}
	}
}

// emptyComet carries out a drain for as long as it applies, also after the last client has left, in case another arrives.
// mustRestart is that of updatePause.
func (m *drainManager) emptyComet(ctx context.Context, dr *drain) (mustRestart bool) {
	ctx, cancel := context.WithCancel(ctx)
	c := dr.comet
	m.active.Add(1)
	m.movesRunning.Add(1)
	var closing sync.WaitGroup
	defer func() {
		c.NoteEmptied(false)
		backendOf(c).drain.Store(nil)
		m.active.Add(-1)
		m.movesRunning.Add(-1)
		dr.arrivals.Close()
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
		closing.Go(func() { m.disconnectDismissed(ctx, dr) })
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
		now, moved := time.Now(), dr.arrivals.Advance()
		if m.updatePause(dr, now) {
			return true
		}
		dr.updateMinRate(now)
		if !warned && moved.Denied > 0 {
			warned = true
			m.log.Warn("moved clients are denied a new session; if only this server has their logins, use drain --keep", zap.String("comet", c.Name))
		}
		if !forced && dr.mustForceMoves(now) && dr.mayMoveClients(m.fleet.Snapshot()) {
			forced = true
			m.endPolls(backendOf(c).pool, movesSessions)
		}
		done := dr.isQuiet(now, m.pollPause(dr)) && moved.UnderWay == 0 && !dr.awaitsMoves()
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

func (m *drainManager) logDrainEnd(dr *drain, what string) {
	polls, tunnels := dr.remainingClients()
	s := dr.status()
	m.log.Info(what, zap.String("comet", dr.comet.Name), zap.Int64("polls", s.Polls), zap.Int64("tunnels", s.Tunnels),
		zap.Int64("forced", s.Forced), zap.Int("denied", s.Denied),
		zap.Int64("polls_left", polls), zap.Int64("tunnels_left", tunnels), zap.Int64("uploads_left", s.Uploads),
		zap.Int64("downloads_left", s.Downloads), zap.Stringer("state", dr.comet.State()), zap.Duration("after", time.Since(dr.began)))
}

// closeTunnels closes the tunnels to a draining comet, including new ones, as long as another comet can
// take their clients. Until drainShare of the time is over, it waits for clients that read slowly or cannot be told yet,
// and for releases that the comet puts off.
func (m *drainManager) closeTunnels(ctx context.Context, dr *drain) {
	set := backendOf(dr.comet).tunnels
	requests := releaseRequests{}
	for sleep.For(ctx, drainTick/2) {
		requests.forgetEnded(dr)
		tunnels := set.All() // before the check, so that none has opened after an undrain
		if len(tunnels) == 0 || !dr.mayMoveClients(m.fleet.Snapshot()) {
			continue
		}
		staying := slices.DeleteFunc(tunnels, func(t tunnel.Closer) bool { return t.GracefulReason() != tunnel.None })
		if now := time.Now(); !now.Before(dr.lastMoveDeadline()) {
			for _, t := range staying {
				ownerOfTunnel(t).noteDeparture(dr)
			}
			m.closeLastTunnels(ctx, dr, now)
			continue
		}
		for _, t := range staying {
			if requests[t] != nil || !dr.canAdviseHandshake(t) {
				continue
			}
			if !dr.mayMoveAnother(m.fleet.Snapshot()) || !dr.takeMoveToken() {
				break
			}
			requests.moveClient(dr, t, moveTicket{})
		}
		requests.repeat(dr, m.fleet.Snapshot())
	}
}

// closeLastTunnels closes the tunnels that are left after lastMoveDeadline, in a way that the comet cannot put off. A comet
// that moves sessions may use the rest of the drain's time to finish their requests.
func (m *drainManager) closeLastTunnels(ctx context.Context, dr *drain, now time.Time) {
	set := backendOf(dr.comet).tunnels
	period := dr.tunnelClosePeriod(set.Len(), now)
	if m.fleet.MoveKey(dr.comet) != "" && !dr.mustForceMoves(now) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, period+drainTick) // This ends CloseGradually before it cuts tunnels off.
		defer cancel()
	}
	set.CloseGradually(ctx, tunnel.Draining, period, 0) // its clients subscribe in new sessions
}

// canAdviseHandshake reports whether a tunnel's client can be told to handshake. That takes a /meta/connect on the
// WebSocket, and Faye's client sends the first one of a session over HTTP. If it were moved while that poll is held, it
// could not publish until the poll returns.
func (dr *drain) canAdviseHandshake(e tunnel.Closer) bool {
	return dr.comet.Load.Held.Load() == 0 || !ownerOfTunnel(e).mayPoll.Load()
}
