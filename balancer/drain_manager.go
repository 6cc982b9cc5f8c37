package balancer

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/balancer/internal/arrival"
	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/balancer/internal/upstream"
)

// drainManager carries out drains and rebalancings, and shares their orders and progress with the other balancers. The steps
// that involve a client's request belong to the Balancer.
type drainManager struct {
	// Fixed once the Balancer has been made.
	live    *liveConfig
	log     *zap.Logger
	fleet   *fleet.Fleet
	metrics *metrics
	members Members // nil without gossip
	peers   *peerSet
	// These are the Balancer's Comets, endPolls and halfClosePolls.
	statusOfComets func() []CometStatus
	endPolls       func(to *upstream.Pool, keepsSessions bool)
	halfClosePolls func(to *upstream.Pool, most int, sentBy time.Time) int

	wake   chan struct{} // buffer 1
	active atomic.Int64  // comets that are being emptied
	// movesRunning counts those and a rebalancing. While it is 0, the fast path need not look at either.
	movesRunning atomic.Int64
	rebalancer   rebalancer
	arrivals     arrival.Tracker

	mu sync.Mutex
	// Guarded by mu.
	queued []*fleet.Comet
}

// newDrainManager returns a manager that still lacks its fleet, which needs the manager's methods.
func newDrainManager(b *Balancer, members Members) *drainManager {
	return &drainManager{
		live: b.live, log: b.log, metrics: b.metrics, members: members, peers: newPeerSet(members),
		statusOfComets: b.Comets, endPolls: b.endPolls, halfClosePolls: b.halfClosePolls,
		wake: make(chan struct{}, 1), rebalancer: rebalancer{requested: make(chan struct{}, 1)},
	}
}

// enqueueComet is called when a comet begins to drain.
func (m *drainManager) enqueueComet(c *fleet.Comet, why lifecycle.Cause) {
	if why == lifecycle.CauseGoodbye || why == lifecycle.CauseSuperseded || why == lifecycle.CauseDenied {
		return // it moves its clients itself
	}
	m.mu.Lock()
	m.queued = append(m.queued, c)
	m.mu.Unlock()
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

func (m *drainManager) takeQueued() []*fleet.Comet {
	m.mu.Lock()
	defer m.mu.Unlock()
	due := m.queued
	m.queued = nil
	return due
}

// runDrains empties the comets that drain, and rebalances, until ctx ends.
func (m *drainManager) runDrains(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { m.runRebalancer(ctx) })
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
