package cluster

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"
)

// pushStateChanges exchanges the full state with each other live node whenever this node's [State] has changed, until views is
// closed. A broadcast alone is not enough. memberlist's queue reuses the IDs of its entries, so another node's news of the same
// length can replace a broadcast before it was ever sent, and its repetition too. The balancers would then go on sending clients
// to a comet that is leaving.
func (c *Cluster) pushStateChanges(ctx context.Context, views <-chan *View, exchange func(addr string) error) {
	var exchanges errgroup.Group
	exchanges.SetLimit(maxTargets)
	pushed := Up
	for view := range views {
		// The node's own view shows a state only when memberlist has it, so the exchanges include it.
		own := slices.IndexFunc(view.Nodes, func(n Node) bool { return n.Name == c.cfg.Name && n.Tag == c.cfg.Tag })
		if own < 0 || view.Nodes[own].State == pushed {
			continue
		}
		pushed = view.Nodes[own].State
		for addr := range view.liveAddrs() {
			if addr != c.Addr() && ctx.Err() == nil {
				exchanges.Go(func() error { return exchange(addr) })
			}
		}
	}
	_ = exchanges.Wait() // A node that was not reached depends on the broadcast.
}
