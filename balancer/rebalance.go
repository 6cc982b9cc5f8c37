package balancer

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/balancer/internal/arrival"
	"github.com/halleycomet/halley/balancer/internal/drainorders"
	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/balancer/internal/rebalanceplan"
	"github.com/halleycomet/halley/internal/logmsg"
	"github.com/halleycomet/halley/internal/sleep"
)

// This file decides when to rebalance, and plans the moves. rebalance_count.go counts the clients for that, and
// rebalance_move.go moves them.

// ErrFewComets is returned by [Balancer.Rebalance] if there are no two comets to share the load.
var ErrFewComets = errors.New("fewer than two comets accept new sessions")

// RebalanceStatus is the progress of a rebalancing, or its result.
type RebalanceStatus struct {
	Began time.Time `json:"began"`
	// Ended is zero while the rebalancing is under way.
	Ended time.Time `json:"ended,omitzero"`
	// Automatic reports whether [Config.RebalanceAfter] started it.
	Automatic bool `json:"automatic"`
	// Moved counts the clients that have left their comets, and Left those that are still to be told to.
	Moved int `json:"moved"`
	Left  int `json:"left"`
	// Unmovable counts the clients on comets with more than their share that cannot be moved: those that are routed by
	// address, and those that share the cookie by which they are routed.
	Unmovable int `json:"unmovable"`
	// Denied counts the moved clients whose next handshake was refused for good. If most are, the rebalancing is Stopped,
	// and no automatic one begins until [Balancer.Rebalance] is called.
	Denied  int  `json:"denied"`
	Stopped bool `json:"stopped,omitempty"`
	// Even reports whether each comet had its share of this balancer's clients, within a tenth, at the last count.
	Even bool `json:"even"`
}

// UnderWay reports whether there is a rebalancing that has not ended. s may be nil.
func (s *RebalanceStatus) UnderWay() bool { return s != nil && s.Ended.IsZero() }

// Rebalance begins to move this balancer's clients from the comets with more than their share by weight to those with
// less, unless all are within a tenth of it. Clients move as in a drain, but none by force. If a rebalancing is under
// way, that one goes on. [Balancer.Rebalancing] tells the progress. The [Balancer.Peers] do the same, one at a time.
func (b *Balancer) Rebalance() error {
	if !b.drains.canRebalance() {
		return ErrFewComets
	}
	b.drains.giveRebalanceOrder()
	return nil
}

// Rebalancing returns the status of the latest rebalancing, or nil if there has been none.
func (b *Balancer) Rebalancing() *RebalanceStatus { return b.drains.rebalancer.latestStatus() }

func (rb *rebalancer) latestStatus() *RebalanceStatus {
	rb.mu.Lock()
	defer rb.mu.Unlock()
	if rb.status == nil {
		return nil
	}
	return new(*rb.status)
}

// rebalancer is the balancer's state for rebalancing. One runs at a time, in the goroutine of runRebalancer.
type rebalancer struct {
	requested chan struct{} // buffer 1: status is that of a rebalancing that is yet to run

	// Safe for any goroutine. Both are usually nil.
	census atomic.Pointer[census]
	round  atomic.Pointer[rebalanceRound]

	queued atomic.Int64 // the drainorders.Stamp at which the present run began; 0 if there is none

	mu sync.Mutex
	// Guarded by mu.
	status   *RebalanceStatus  // replaced, never changed
	order    rebalanceOrder    // the latest that was given at this balancer
	followed drainorders.Stamp // of the latest order, wherever it was given
}

// publishStatus publishes the status of a rebalancing. An automatic one that has just begun gives way to one that was
// asked for.
func (rb *rebalancer) publishStatus(status RebalanceStatus) (ok bool) {
	rb.mu.Lock()
	defer rb.mu.Unlock()
	if len(rb.requested) > 0 {
		return false
	}
	rb.status = &status
	return true
}

// cometCondition holds the properties of a comet that must be stable for a rebalancing.
type cometCondition struct {
	comet  *fleet.Comet
	state  lifecycle.State
	weight int
	backup bool
	downAt int64
}

// cometConditions returns the conditions of all comets, and whether clients are leaving a comet that drains.
func (m *drainManager) cometConditions() (all []cometCondition, draining bool) {
	for _, c := range m.fleet.Snapshot().Comets {
		state := c.State()
		if state == lifecycle.Full {
			state = lifecycle.Healthy // a comet at its limit goes back and forth between the two
		}
		all = append(all, cometCondition{c, state, c.Weight(), c.Backup(), c.DownAt()})
		if !draining && state == lifecycle.Draining && !c.KeepsClients() {
			draining = backendOf(c).isBeingEmptied() || estimateClients(c) > 0
		}
	}
	return all, draining
}

// estimateClients leaves out the clients that are between two polls, which only a census finds.
func estimateClients(c *fleet.Comet) int { return int(c.Load.Held.Load()) + backendOf(c).tunnels.Len() }

const (
	// loadSampleInterval is the interval at which the load is sampled for Config.RebalanceAfter.
	loadSampleInterval = time.Second
	// minAutomaticMoves keeps a few clients that come and go from causing one rebalancing after another.
	minAutomaticMoves = 2
	// maxBackoff is how often the wait doubles while rebalancing does not make the load even.
	maxBackoff = 4
	// avoidFullTime is how long an automatic rebalancing sends nobody to a comet that was full. The fleet takes it for
	// healthy again after seconds, since only a handshake can tell, and clients would be moved in vain again and again.
	avoidFullTime = time.Hour
)

// loadOf returns the load of a comet, with Clients left at 0.
func loadOf(c *fleet.Comet, automatic bool) rebalanceplan.Load {
	return rebalanceplan.Load{
		Weight: max(c.Weight(), 1), // a reload may just have made it 0
		Closed: c.Is(lifecycle.Full) || (automatic && c.FullWithin(avoidFullTime)),
	}
}

// loadWatch averages the load over a period in which the comets stay as they are.
type loadWatch struct {
	conditions []cometCondition
	began      time.Time
	jitter     float64 // makes the period longer at random, so that balancers do not act in step
	backoff    int
	samples    int
	sums       map[*fleet.Comet]int
}

func (w *loadWatch) restart(now time.Time) {
	w.began, w.jitter, w.samples, w.sums = now, 1+rand.Float64()/4, 0, map[*fleet.Comet]int{}
}

// sampleAndCheck takes a sample. It reports whether a period has ended in which the load was uneven on average.
func (w *loadWatch) sampleAndCheck(m *drainManager, now time.Time, after time.Duration) bool {
	if conditions, draining := m.cometConditions(); draining || w.sums == nil || !slices.Equal(conditions, w.conditions) {
		w.conditions, w.backoff = conditions, 0
		w.restart(now)
		return false
	}
	sharers := m.fleet.Snapshot().LoadSharingComets()
	w.samples++
	for _, c := range sharers {
		w.sums[c] += estimateClients(c)
	}
	if now.Sub(w.began).Seconds() < after.Seconds()*w.jitter*float64(int(1)<<w.backoff) {
		return false
	}
	loads := make([]rebalanceplan.Load, len(sharers))
	for i, c := range sharers {
		loads[i] = loadOf(c, true)
		loads[i].Clients = (w.sums[c] + w.samples/2) / w.samples
	}
	w.restart(now)
	plan := rebalanceplan.Even(loads)
	return plan.Worthwhile(loads) && plan.Moves() >= minAutomaticMoves
}

// runRebalancer rebalances when it is asked to, or the load has been uneven for Config.RebalanceAfter, until ctx ends.
func (m *drainManager) runRebalancer(ctx context.Context) {
	tick := time.NewTicker(loadSampleInterval)
	defer tick.Stop()
	var watch loadWatch
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.rebalancer.requested:
			m.runRebalancing(ctx, *m.rebalancer.latestStatus())
			watch = loadWatch{}
		case <-tick.C: // its time may be from before a rebalancing
			switch now, after, last := time.Now(), m.live.conf().RebalanceAfter, m.rebalancer.latestStatus(); {
			case after == 0, last != nil && last.Stopped:
				watch = loadWatch{}
			case watch.sampleAndCheck(m, now, after):
				// Back off, in case the moved clients return or cannot be moved.
				watch.backoff = min(watch.backoff+1, maxBackoff)
				if m.runRebalancing(ctx, RebalanceStatus{Began: now, Automatic: true}) {
					watch.backoff = 0
				}
				watch.restart(time.Now())
			}
		}
	}
}

// maxRounds bounds a rebalancing during which the comets or their clients keep changing.
const maxRounds = 5

// rebalancing is one run. It goes in rounds: count the clients, plan, move, let them arrive. A second round makes up for
// clients that turned out to be unmovable or went astray, or for a change among the comets.
type rebalancing struct {
	m             *drainManager
	census        *census
	arrivals      *arrival.Move
	status        RebalanceStatus
	published     bool             // the status is visible; for an automatic run, only once it has work
	conditions    []cometCondition // at the latest count
	budget        int              // moves left: a fifth more than the first plan for these comets has
	disconnecting sync.WaitGroup
}

// runRebalancing runs a rebalancing to its end, and reports whether the load is even then.
func (m *drainManager) runRebalancing(ctx context.Context, status RebalanceStatus) (even bool) {
	rb := &m.rebalancer
	r := &rebalancing{m: m, census: newCensus(), arrivals: m.arrivals.NewMove(), status: status, published: !status.Automatic}
	rb.queued.Store(int64(m.fleet.Now()))
	defer rb.queued.Store(0)
	rb.census.Store(r.census)
	m.movesRunning.Add(1)
	ctx, cancel := context.WithCancel(ctx)
	r.run(ctx)
	r.arrivals.Close()
	m.movesRunning.Add(-1)
	rb.census.Store(nil)
	cancel()
	r.disconnecting.Wait()
	if s := &r.status; r.published {
		s.Ended, s.Left = time.Now(), 0
		rb.publishStatus(*s)
		what := logmsg.Rebalanced
		if !s.Even {
			what = logmsg.StillUneven
		}
		if s.Stopped {
			m.log.Warn("rebalancing stopped: most moved clients are denied a new session; check whether each login is valid on only one server")
		}
		m.log.Info(what, zap.Int("moved", s.Moved), zap.Int("denied", s.Denied), zap.Int("unmovable", s.Unmovable), zap.Duration("after", s.Ended.Sub(s.Began).Round(time.Second)))
	}
	return r.status.Even
}

func (r *rebalancing) run(ctx context.Context) {
	m := r.m
	for rounds := 0; ; rounds++ {
		before := r.conditions
		if !r.waitUntilStable(ctx) {
			return
		}
		comets := m.fleet.Snapshot().LoadSharingComets()
		loads := r.countLoads(comets)
		plan := rebalanceplan.Even(loads)
		if !slices.Equal(before, r.conditions) {
			r.budget = plan.Moves() + plan.Moves()/5
		}
		r.checkArrivals()
		isNotWorthStarting := r.status.Automatic && !r.published && r.status.Left < minAutomaticMoves
		if r.status.Even || r.status.Stopped || isNotWorthStarting {
			return
		}
		r.published = m.rebalancer.publishStatus(r.status)
		if !r.published || rounds == maxRounds || r.budget == 0 || !plan.Worthwhile(loads) {
			return
		}
		m.log.Info(logmsg.Rebalancing, zap.Int("clients", min(plan.Moves(), r.budget)), zap.Bool("automatic", r.status.Automatic))
		r.runRound(ctx, m.newRebalanceRound(comets, loads, plan, r.budget, r.arrivals))
	}
}

// waitUntilStable waits until the comets have stayed as they are for as long as a count takes, with no drain going on.
// It gives up after the drain time, or at the first change if the rebalancing is automatic. The time in which it is a
// peer's turn does not count.
func (r *rebalancing) waitUntilStable(ctx context.Context) (ok bool) {
	calm := time.Now()
	patience := r.m.live.conf().DrainTime + 2*maxPollGap
	deadline := calm.Add(patience)
	for waitDrainTick(ctx) && time.Now().Before(deadline) {
		if r.m.isPeersTurn() {
			calm, deadline = time.Now(), time.Now().Add(patience)
		}
		conditions, draining := r.m.cometConditions()
		if draining || (r.conditions != nil && !slices.Equal(conditions, r.conditions)) {
			calm = time.Now()
			if r.status.Automatic {
				sleep.For(ctx, disconnectAfter) // for the sessions that were left behind
				return false
			}
		}
		r.conditions = conditions
		if time.Since(calm) >= maxPollGap {
			return true
		}
	}
	return false
}

// countLoads returns the loads of the comets, and notes in the status how far they are from even.
func (r *rebalancing) countLoads(comets []*fleet.Comet) []rebalanceplan.Load {
	loads, ideal := make([]rebalanceplan.Load, len(comets)), make([]rebalanceplan.Load, len(comets))
	for i, c := range comets {
		ideal[i] = loadOf(c, r.status.Automatic)
		loads[i] = ideal[i]
		loads[i].Clients, loads[i].Fixed = r.census.countClients(c)
		ideal[i].Clients = loads[i].Clients
	}
	plan := rebalanceplan.Even(ideal)
	r.status.Even, r.status.Left, r.status.Unmovable = !plan.Worthwhile(ideal), plan.Moves(), 0
	for i, change := range plan {
		if change < 0 && !r.status.Even {
			r.status.Unmovable += min(loads[i].Fixed, loads[i].Clients)
		}
	}
	return loads
}

// runRound carries out a round, and waits for its clients to arrive. It breaks off when the comets change.
func (r *rebalancing) runRound(ctx context.Context, ro *rebalanceRound) {
	m, rb := r.m, &r.m.rebalancer
	rb.round.Store(ro)
	defer rb.round.Store(nil)
	for _, s := range ro.sources {
		r.disconnecting.Go(func() { m.disconnectDismissed(ctx, s.drain) })
	}
	deadline, before := time.Now().Add(m.live.conf().DrainTime), r.status.Moved
	for over := false; !over; {
		conditions, draining := m.cometConditions()
		underWay := r.checkArrivals()
		if draining || r.status.Stopped || m.isPeersTurn() || !slices.Equal(conditions, r.conditions) || time.Now().After(deadline) {
			ro.stop()
		}
		for _, s := range ro.sources {
			ro.moveTunnels(s, r.census)
			ro.followRequests(s)
		}
		moved, left, isSettled := ro.progress()
		r.status.Moved, r.status.Left = before+moved, left
		rb.publishStatus(r.status)
		over = (isSettled && left+underWay == 0) || !waitDrainTick(ctx)
	}
	r.budget -= ro.spentBudget()
	if time.Now().After(deadline) {
		r.budget = 0 // another round would wait for the same clients
	}
}

// checkArrivals notes in the status what has become of the moved clients, and returns how many are still under way.
func (r *rebalancing) checkArrivals() (underWay int) {
	p := r.arrivals.Advance()
	r.status.Denied, r.status.Stopped = p.Denied, r.status.Stopped || p.MostlyDenied()
	return p.UnderWay
}

// waitDrainTick waits until it is time to look again. It returns false if ctx has ended.
func waitDrainTick(ctx context.Context) bool { return sleep.For(ctx, drainTick) }
