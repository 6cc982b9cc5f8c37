package balancer

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/halleycomet/halley/balancer/internal/arrival"
	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/spread"
	"go.uber.org/zap"
)

// maxRounds bounds a rebalancing during which the comets or their clients keep changing.
const maxRounds = 5

// rebalancing is one run. It goes in rounds: count the clients, plan, move, let them arrive. A second round makes up for
// clients that turned out to be unmovable or went astray, or for a change among the comets.
type rebalancing struct {
	b         *Balancer
	census    *census
	arrivals  *arrival.Move
	status    RebalanceStatus
	shown     bool       // an automatic one is not until it has something to do
	standings []standing // at the latest count
	budget    int        // moves left: a fifth more than the first plan for these comets has
	ending    sync.WaitGroup
}

// rebalance runs a rebalancing to its end, and reports whether the load is even then.
func (b *Balancer) rebalance(ctx context.Context, status RebalanceStatus) (even bool) {
	rb := &b.drains.rebalancer
	r := &rebalancing{b: b, census: newCensus(), arrivals: b.drains.arrivals.NewMove(), status: status, shown: !status.Automatic}
	rb.census.Store(r.census)
	b.drains.watched.Add(1)
	ctx, cancel := context.WithCancel(ctx)
	r.run(ctx)
	r.arrivals.Close()
	b.drains.watched.Add(-1)
	rb.census.Store(nil)
	cancel()
	r.ending.Wait()
	if s := &r.status; r.shown {
		s.Ended, s.Left = time.Now(), 0
		rb.report(*s)
		what := "rebalanced"
		if !s.Even {
			what = "the load is still uneven"
		}
		if s.Stopped {
			b.log.Warn("rebalancing stopped: most moved clients are denied a new session; does only one comet have each login?")
		}
		b.log.Info(what, zap.Int("moved", s.Moved), zap.Int("denied", s.Denied), zap.Int("unmovable", s.Unmovable), zap.Duration("after", s.Ended.Sub(s.Began).Round(time.Second)))
	}
	return r.status.Even
}

func (r *rebalancing) run(ctx context.Context) {
	b := r.b
	for rounds := 0; ; rounds++ {
		before := r.standings
		if !r.settle(ctx) {
			return
		}
		comets := b.fleet.Snapshot().Sharers()
		loads := r.count(comets)
		plan := spread.Even(loads)
		if !slices.Equal(before, r.standings) {
			r.budget = plan.Moves() + plan.Moves()/5
		}
		r.checkArrivals()
		if r.status.Even || r.status.Stopped || r.status.Automatic && !r.shown && r.status.Left < fewestMoves {
			return
		}
		if r.shown = b.drains.rebalancer.report(r.status); !r.shown || rounds == maxRounds || r.budget == 0 || !plan.Worthwhile(loads) {
			return
		}
		b.log.Info("rebalancing", zap.Int("clients", min(plan.Moves(), r.budget)), zap.Bool("automatic", r.status.Automatic))
		r.move(ctx, b.newRound(comets, loads, plan, r.budget, r.arrivals))
	}
}

// settle waits until the comets have stayed as they are for as long as a count takes, with no drain going on. It gives
// up after the drain time, or at the first change if the rebalancing is automatic.
func (r *rebalancing) settle(ctx context.Context) (ok bool) {
	calm := time.Now()
	deadline := calm.Add(r.b.conf().DrainTime + 2*countTime)
	for pause(ctx) && time.Now().Before(deadline) {
		standings, draining := r.b.standings()
		if draining || r.standings != nil && !slices.Equal(standings, r.standings) {
			if calm = time.Now(); r.status.Automatic {
				sleep(ctx, disconnectAfter) // for the sessions that were left behind
				return false
			}
		}
		if r.standings = standings; time.Since(calm) >= countTime {
			return true
		}
	}
	return false
}

// count returns the loads of the comets, and notes in the status how far they are from even.
func (r *rebalancing) count(comets []*fleet.Comet) []spread.Load {
	loads, ideal := make([]spread.Load, len(comets)), make([]spread.Load, len(comets))
	for i, c := range comets {
		ideal[i] = loadOf(c, r.status.Automatic)
		loads[i] = ideal[i]
		loads[i].Clients, loads[i].Fixed = r.census.clients(c)
		ideal[i].Clients = loads[i].Clients
	}
	plan := spread.Even(ideal)
	r.status.Even, r.status.Left, r.status.Unmovable = !plan.Worthwhile(ideal), plan.Moves(), 0
	for i, change := range plan {
		if change < 0 && !r.status.Even {
			r.status.Unmovable += min(loads[i].Fixed, loads[i].Clients)
		}
	}
	return loads
}

// move carries out a round, and waits for its clients to arrive. It breaks off when the comets change.
func (r *rebalancing) move(ctx context.Context, ro *round) {
	b, rb := r.b, &r.b.drains.rebalancer
	rb.round.Store(ro)
	defer rb.round.Store(nil)
	for _, s := range ro.sources {
		r.ending.Go(func() { b.disconnectMoved(ctx, s.drain) })
	}
	deadline, before := time.Now().Add(b.conf().DrainTime), r.status.Moved
	for over := false; !over; {
		standings, draining := b.standings()
		underWay := r.checkArrivals()
		if draining || r.status.Stopped || !slices.Equal(standings, r.standings) || time.Now().After(deadline) {
			ro.stop()
		}
		for _, s := range ro.sources {
			ro.askTunnels(s, r.census)
		}
		moved, left, travelling := ro.progress()
		r.status.Moved, r.status.Left = before+moved, left
		rb.report(r.status)
		over = left+travelling+underWay == 0 || !pause(ctx)
	}
	if r.budget -= r.status.Moved - before; time.Now().After(deadline) {
		r.budget = 0 // another round would wait for the same clients
	}
}

// checkArrivals notes in the status what has become of the moved clients, and returns how many are still under way.
func (r *rebalancing) checkArrivals() (underWay int) {
	p := r.arrivals.Advance()
	r.status.Denied, r.status.Stopped = p.Denied, r.status.Stopped || p.MostlyDenied()
	return p.UnderWay
}

// pause waits until it is time to look again. It returns false if ctx has ended.
func pause(ctx context.Context) bool { return sleep(ctx, drainLook) }

func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
