package drain

import (
	"context"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
)

// Manager carries out drains and rebalancings, and shares their orders and progress with the other balancers.
type Manager struct {
	// Fixed after SetFleet.
	owner   Owner
	log     *zap.Logger
	fleet   *fleet.Fleet
	members fleet.Members // nil without gossip
	peers   *peerSet

	// Safe for any goroutine.
	wake        chan struct{} // buffer 1
	drains      sync.Map      // the *drain of each *fleet.Comet that drains
	numDraining atomic.Int64  // their number
	numActive   atomic.Int64  // the same, and one more during a rebalancing
	rebalancer  rebalancer
	arrivals    arrivalTracker

	mu sync.Mutex
	// Guarded by mu.
	queued []*fleet.Comet
}

// New returns a manager that still lacks its fleet, because the fleet needs [Manager.Begin] and [Manager.FleetMembers].
// members is nil without gossip.
func New(owner Owner, members fleet.Members, log *zap.Logger) *Manager {
	return &Manager{
		owner: owner, log: log, members: members, peers: newPeerSet(members),
		wake: make(chan struct{}, 1), rebalancer: rebalancer{requested: make(chan struct{}, 1)},
	}
}

// SetFleet completes the manager. From then on, it accepts the reports of other balancers.
func (m *Manager) SetFleet(f *fleet.Fleet) {
	m.fleet = f
	if m.peers.messenger != nil {
		m.peers.messenger.Receive(m.receiveReport)
	}
}

// Run drains, rebalances and reports to the other balancers until ctx ends.
func (m *Manager) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { m.runRebalancer(ctx) })
	if m.peers.messenger != nil {
		running.Go(func() { m.runPeerReports(ctx) })
		running.Go(func() { m.awaitPeerOrders(ctx) })
	}
	for {
		for _, c := range m.takeQueued() {
			running.Go(func() { m.runDrain(ctx, c) })
		}
		select {
		case <-m.wake:
		case <-ctx.Done():
			return
		}
	}
}

// Begin is called when a comet begins to drain. One that has said goodbye, or denies handshakes because it is leaving, gets
// no drain. It moves its own clients, since it knows which messages are queued for them.
func (m *Manager) Begin(c *fleet.Comet, why lifecycle.Cause) {
	if why == lifecycle.CauseGoodbye || why == lifecycle.CauseSuperseded || why == lifecycle.CauseDenied {
		return
	}
	m.mu.Lock()
	m.queued = append(m.queued, c)
	m.mu.Unlock()
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

func (m *Manager) takeQueued() []*fleet.Comet {
	m.mu.Lock()
	defer m.mu.Unlock()
	due := m.queued
	m.queued = nil
	return due
}

// IsActive reports whether a drain or a rebalancing runs. Otherwise the fast path need not look at either.
func (m *Manager) IsActive() bool { return m.numActive.Load() > 0 }

// IsDraining reports whether a drain runs.
func (m *Manager) IsDraining() bool { return m.numDraining.Load() > 0 }

// IsBeingEmptied reports whether c drains, and may still have clients.
func (m *Manager) IsBeingEmptied(c *fleet.Comet) bool {
	dr := m.drainOf(c)
	return dr != nil && !dr.done.Load()
}

// drainOf returns nil unless c drains.
func (m *Manager) drainOf(c *fleet.Comet) *drain {
	stored, _ := m.drains.Load(c)
	dr, _ := stored.(*drain)
	return dr
}

// drainOrRebalancingOf returns the drain that takes clients off c, which may be part of a rebalancing, or nil.
func (m *Manager) drainOrRebalancingOf(c *fleet.Comet) *drain {
	c = c.Current()
	if dr := m.drainOf(c); dr != nil {
		return dr
	}
	if ro := m.rebalancer.round.Load(); ro != nil {
		for _, s := range ro.sources {
			if s.drain.comet == c {
				return s.drain
			}
		}
	}
	return nil
}
