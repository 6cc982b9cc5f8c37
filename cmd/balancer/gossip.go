package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/net/hostaddr"
)

// gossip is the balancer's membership in the cluster, which can be left and joined again: to let a
// successor use the address, or because this node has a new address. In the meantime the last view
// stays valid, and the balancer's health checks notice changes.
type gossip struct {
	// Fixed after construction.
	first          *cluster.Cluster
	newMember      func(former *cluster.View) (*cluster.Cluster, error) // creates an incarnation, given the previous one's view
	newAddrWatcher func() hostaddr.Watcher                              // for the addresses that the node detects itself
	log            *zap.Logger
	views          chan *cluster.View // buffer 1: the newest view that was not fetched
	toggles        chan chan error    // asks run to leave or to rejoin
	synced         chan struct{}      // closed once lastView holds the result of the first sync
	restarted      chan struct{}      // holds a token once a new incarnation has its address

	receiver func([]byte) // set before run; may be nil
	isSynced bool         // synced is closed; owned by run

	// Safe for any goroutine.
	current  atomic.Pointer[cluster.Cluster]
	lastView atomic.Pointer[cluster.View]
}

func newGossip(newMember func(former *cluster.View) (*cluster.Cluster, error), newAddrWatcher func() hostaddr.Watcher, log *zap.Logger) (*gossip, error) {
	first, err := newMember(nil)
	if err != nil {
		return nil, err
	}
	g := &gossip{
		first: first, newMember: newMember, newAddrWatcher: newAddrWatcher, log: log, views: make(chan *cluster.View, 1),
		toggles: make(chan chan error), synced: make(chan struct{}), restarted: make(chan struct{}, 1),
	}
	g.current.Store(first)
	g.lastView.Store(first.View())
	return g, nil
}

// View, Watch and Synced implement balancer.Members. Watch has only one consumer.
func (g *gossip) View() *cluster.View                        { return g.lastView.Load() }
func (g *gossip) Watch(context.Context) <-chan *cluster.View { return g.views }
func (g *gossip) Synced() <-chan struct{}                    { return g.synced }

// Tag, Send and Receive implement balancer.Messenger for the current membership.
func (g *gossip) Tag() string { return g.current.Load().Tag() }
func (g *gossip) Send(to cluster.Node, message []byte) error {
	return g.current.Load().Send(to, message)
}
func (g *gossip) Receive(handle func([]byte)) { g.receiver = handle }

// errAddrChanged ends a membership whose address is gone.
var errAddrChanged = errors.New("this node's address has changed")

// run takes part in gossip until ctx ends. It returns an error, which stops the balancer, only if
// the first membership fails. Later there are clients, who can be served without gossip.
func (g *gossip) run(ctx context.Context) error {
	for c := g.first; c != nil; {
		left, err := g.runMembership(ctx, c)
		switch {
		case left != nil:
			left <- err
			select {
			case <-ctx.Done():
				return nil
			case back := <-g.toggles:
				c, err = g.newMember(g.View())
				back <- err
			}
			if err == nil {
				g.current.Store(c)
				continue
			}
		case err == nil:
			return nil
		case c == g.first && !errors.Is(err, errAddrChanged):
			return err
		}
		g.log.Warn("restarting gossip", zap.Error(err))
		c = g.restartMembership(ctx)
	}
	return nil
}

// restartPause is the pause before each attempt to rejoin. A new address may not be ready yet, or
// disappear again.
const restartPause = time.Second

// restartMembership starts another membership as soon as there is an address for it. It returns nil if ctx ends
// first.
func (g *gossip) restartMembership(ctx context.Context) *cluster.Cluster {
	tick := time.NewTicker(restartPause)
	defer tick.Stop()
	for told := ""; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		c, err := g.newMember(g.View())
		if err != nil {
			if err.Error() != told { // avoid logging every second while the network is down
				told = err.Error()
				g.log.Warn("gossip restart failed; retrying", zap.Error(err))
			}
			continue
		}
		g.current.Store(c)
		return c
	}
}

// runMembership runs a membership until ctx ends, its address is gone, or someone asks to leave. In the last case it
// returns the channel of that request.
func (g *gossip) runMembership(ctx context.Context, c *cluster.Cluster) (left chan error, err error) {
	var watch sync.WaitGroup
	defer watch.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	moved, addrs := make(chan error, 1), g.newAddrWatcher()
	watch.Go(func() {
		if from, to := addrs.WaitForChange(ctx); to.IsValid() {
			moved <- fmt.Errorf("%w: from %v to %v", errAddrChanged, from, to)
		}
	})
	c.Receive(g.receiver)
	ended := make(chan error, 1)
	go func() { ended <- c.Run(ctx) }()
	synced, views, started := c.Synced(), (<-chan *cluster.View)(nil), c.Started()
	if c == g.first {
		views, started = c.Watch(ctx), nil
	}
	for {
		select {
		case <-started:
			started = nil
			select {
			case g.restarted <- struct{}{}:
			default:
			}
		case err := <-ended:
			return nil, err
		case <-synced:
			synced = nil
			if c != g.first {
				views = c.Watch(ctx) // views before the sync are incomplete
			}
			if g.isSynced {
				break
			}
			// Publish before closing synced, because waiters then read View. With a stale view, a balancer could take an empty list of
			// comets to be complete.
			g.publishView(c.View())
			g.isSynced = true
			close(g.synced)
		case v, ok := <-views:
			if !ok {
				views = nil
				break
			}
			g.publishView(v)
		case err := <-moved:
			cancel(cluster.ErrVanish) // nobody hears a goodbye from the old address
			return nil, errors.Join(err, <-ended)
		case left := <-g.toggles:
			cancel(nil)
			return left, <-ended
		}
	}
}

// publishView makes v the next view to fetch, replacing one that was not fetched.
func (g *gossip) publishView(v *cluster.View) {
	g.lastView.Store(v)
	select {
	case <-g.views:
	default:
	}
	g.views <- v
}

// leave and rejoin must alternate. Both wait until they are done or ctx ends.
func (g *gossip) leave(ctx context.Context) error  { return g.toggleMembership(ctx) }
func (g *gossip) rejoin(ctx context.Context) error { return g.toggleMembership(ctx) }

func (g *gossip) toggleMembership(ctx context.Context) error {
	done := make(chan error, 1)
	select {
	case g.toggles <- done:
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Describe and Collect implement prometheus.Collector for the current membership.
func (g *gossip) Describe(ch chan<- *prometheus.Desc) { g.first.Collector().Describe(ch) }
func (g *gossip) Collect(ch chan<- prometheus.Metric) { g.current.Load().Collector().Collect(ch) }
