package balancer

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/balancer/internal/spread"
)

// This file decides when to rebalance. rebalancerun.go plans the moves, rebalancecount.go counts the clients for that,
// and rebalancemove.go moves them.

// ErrFewComets is returned by [Balancer.Rebalance] if there are no two comets to share the load.
var ErrFewComets = errors.New("fewer than two comets accept new sessions")

// RebalanceStatus is the progress of a rebalancing, or its result.
type RebalanceStatus struct {
	Began time.Time `json:"began"`
	// Ended is zero while the rebalancing is under way.
	Ended time.Time `json:"ended,omitzero"`
	// Automatic reports whether [Config.RebalanceAfter] started it.
	Automatic bool `json:"automatic"`
	// Moved counts the clients that were told to move, and Left those that are still to be.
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
// way, that one goes on. [Balancer.Rebalancing] tells the progress.
func (b *Balancer) Rebalance() error {
	if len(b.fleet.Snapshot().Sharers()) < 2 {
		return ErrFewComets
	}
	rb := &b.drains.rebalancer
	rb.mu.Lock()
	defer rb.mu.Unlock()
	if !rb.status.UnderWay() {
		rb.status = &RebalanceStatus{Began: time.Now()}
		select {
		case rb.asked <- struct{}{}:
		default:
		}
	}
	return nil
}

// Rebalancing returns the status of the latest rebalancing, or nil if there has been none.
func (b *Balancer) Rebalancing() *RebalanceStatus {
	rb := &b.drains.rebalancer
	rb.mu.Lock()
	defer rb.mu.Unlock()
	if rb.status == nil {
		return nil
	}
	return new(*rb.status)
}

// rebalancer is the balancer's state for rebalancing. One runs at a time, in the goroutine of runRebalancer.
type rebalancer struct {
	asked chan struct{} // buffer 1: status is that of a rebalancing that is yet to run

	// Safe for any goroutine. Both are nil as a rule.
	census atomic.Pointer[census]
	round  atomic.Pointer[round]

	mu sync.Mutex
	// Guarded by mu.
	status *RebalanceStatus
}

// report publishes the status of a rebalancing. An automatic one that has just begun gives way to one that was asked for.
func (rb *rebalancer) report(status RebalanceStatus) (ok bool) {
	rb.mu.Lock()
	defer rb.mu.Unlock()
	if len(rb.asked) > 0 {
		return false
	}
	rb.status = &status
	return true
}

// standing is what must stay the same about a comet for the load to be worth evening out.
type standing struct {
	comet  *fleet.Comet
	state  lifecycle.State
	weight int
	backup bool
	downAt int64
}

// standings returns those of all comets, and whether clients are leaving a comet that drains.
func (b *Balancer) standings() (all []standing, draining bool) {
	for _, c := range b.fleet.Snapshot().Comets {
		state := c.State()
		if state == lifecycle.Full {
			state = lifecycle.Healthy // a comet at its limit goes back and forth between the two
		}
		all = append(all, standing{c, state, c.Weight(), c.Backup(), c.DownAt()})
		draining = draining || state == lifecycle.Draining && !c.Keeps() && (backendOf(c).emptying() || roughClients(c) > 0)
	}
	return all, draining
}

// roughClients leaves out the clients that are between two polls, which only a census finds.
func roughClients(c *fleet.Comet) int { return int(c.Load.Held.Load()) + backendOf(c).tunnels.Len() }

const (
	// watchEvery is the interval at which the load is sampled for Config.RebalanceAfter.
	watchEvery = time.Second
	// fewestMoves is the least that an automatic rebalancing moves, or a few clients that come and go would never rest.
	fewestMoves = 2
	// maxBackoff is how often the wait doubles while rebalancing does not make the load even.
	maxBackoff = 4
	// fullTime is how long an automatic rebalancing sends nobody to a comet that was full. The fleet takes it for healthy
	// again after seconds, since only a handshake can tell, and clients would be moved in vain again and again.
	fullTime = time.Hour
)

// loadOf returns the load of one of the sharers, without its clients.
func loadOf(c *fleet.Comet, automatic bool) spread.Load {
	return spread.Load{
		Weight: max(c.Weight(), 1), // a reload may just have made it 0
		Closed: c.Is(lifecycle.Full) || automatic && c.FullWithin(fullTime),
	}
}

// loadWatch averages the load over a period in which the comets stay as they are.
type loadWatch struct {
	standings []standing
	began     time.Time
	stretch   float64 // makes the period longer at random, so that balancers do not act in step
	backoff   int
	samples   int
	sums      map[*fleet.Comet]int
}

func (w *loadWatch) restart(now time.Time) {
	w.began, w.stretch, w.samples, w.sums = now, 1+rand.Float64()/4, 0, map[*fleet.Comet]int{}
}

// uneven takes a sample. It reports whether a period has ended in which the load was uneven on average.
func (w *loadWatch) uneven(b *Balancer, now time.Time, after time.Duration) bool {
	if standings, draining := b.standings(); draining || w.sums == nil || !slices.Equal(standings, w.standings) {
		w.standings, w.backoff = standings, 0
		w.restart(now)
		return false
	}
	sharers := b.fleet.Snapshot().Sharers()
	w.samples++
	for _, c := range sharers {
		w.sums[c] += roughClients(c)
	}
	if now.Sub(w.began).Seconds() < after.Seconds()*w.stretch*float64(int(1)<<w.backoff) {
		return false
	}
	loads := make([]spread.Load, len(sharers))
	for i, c := range sharers {
		loads[i] = loadOf(c, true)
		loads[i].Clients = (w.sums[c] + w.samples/2) / w.samples
	}
	w.restart(now)
	plan := spread.Even(loads)
	return plan.Worthwhile(loads) && plan.Moves() >= fewestMoves
}

// runRebalancer rebalances when it is asked to, or the load has been uneven for Config.RebalanceAfter, until ctx ends.
func (b *Balancer) runRebalancer(ctx context.Context) {
	tick := time.NewTicker(watchEvery)
	defer tick.Stop()
	var watch loadWatch
	for {
		select {
		case <-ctx.Done():
			return
		case <-b.drains.rebalancer.asked:
			b.rebalance(ctx, *b.Rebalancing())
			watch = loadWatch{}
		case <-tick.C: // its time may be from before a rebalancing
			switch now, after, last := time.Now(), b.conf().RebalanceAfter, b.Rebalancing(); {
			case after == 0, last != nil && last.Stopped:
				watch = loadWatch{}
			case watch.uneven(b, now, after):
				// Clients that come back, or cannot be moved, are not to be troubled again and again.
				watch.backoff = min(watch.backoff+1, maxBackoff)
				if b.rebalance(ctx, RebalanceStatus{Began: now, Automatic: true}) {
					watch.backoff = 0
				}
				watch.restart(time.Now())
			}
		}
	}
}
