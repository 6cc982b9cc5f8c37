package drain

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
)

// This file decides when to rebalance.

// cometCondition holds the properties of a comet that must be stable for a rebalancing.
type cometCondition struct {
	comet  *fleet.Comet
	state  lifecycle.State
	weight int
	backup bool
	downAt int64
}

// cometConditions returns the conditions of all comets, and whether clients are leaving a comet that drains.
func (m *Manager) cometConditions() (all []cometCondition, draining bool) {
	for _, c := range m.fleet.Snapshot().Comets {
		state := c.State()
		if state == lifecycle.Full {
			state = lifecycle.Healthy // a comet at its limit goes back and forth between the two
		}
		all = append(all, cometCondition{c, state, c.Weight(), c.Backup(), c.DownAt()})
		if !draining && state == lifecycle.Draining && !c.KeepsClients() {
			draining = m.IsBeingEmptied(c) || m.estimateClients(c) > 0
		}
	}
	return all, draining
}

// estimateClients leaves out the clients that are between two polls, which only a census finds.
func (m *Manager) estimateClients(c *fleet.Comet) int {
	return int(c.Load.Held.Load()) + m.owner.Tunnels(c).Len()
}

const (
	// loadSampleInterval is the interval at which the load is sampled for Settings.RebalanceAfter.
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
func loadOf(c *fleet.Comet, automatic bool) cometLoad {
	return cometLoad{
		weight: max(c.Weight(), 1), // a reload may just have made it 0
		closed: c.Is(lifecycle.Full) || (automatic && c.FullWithin(avoidFullTime)),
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
func (w *loadWatch) sampleAndCheck(m *Manager, now time.Time, after time.Duration) bool {
	if conditions, draining := m.cometConditions(); draining || w.sums == nil || !slices.Equal(conditions, w.conditions) {
		w.conditions, w.backoff = conditions, 0
		w.restart(now)
		return false
	}
	sharers := m.fleet.Snapshot().LoadSharingComets()
	w.samples++
	for _, c := range sharers {
		w.sums[c] += m.estimateClients(c)
	}
	if now.Sub(w.began).Seconds() < after.Seconds()*w.jitter*float64(int(1)<<w.backoff) {
		return false
	}
	loads := make([]cometLoad, len(sharers))
	for i, c := range sharers {
		loads[i] = loadOf(c, true)
		loads[i].clients = (w.sums[c] + w.samples/2) / w.samples
	}
	w.restart(now)
	plan := planEvenLoad(loads)
	return plan.worthwhile(loads) && plan.moves() >= minAutomaticMoves
}

// runRebalancer rebalances when it is asked to, or the load has been uneven for Settings.RebalanceAfter, until ctx ends.
func (m *Manager) runRebalancer(ctx context.Context) {
	tick := time.NewTicker(loadSampleInterval)
	defer tick.Stop()
	var watch loadWatch
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.rebalancer.requested:
			m.runRebalancing(ctx, *m.Rebalancing())
			watch = loadWatch{}
		case <-tick.C: // its time may be from before a rebalancing
			switch now, after, last := time.Now(), m.owner.Settings().RebalanceAfter, m.Rebalancing(); {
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
