package node

import (
	"context"
	"time"

	"github.com/halleycomet/halley/cluster"
)

// LastBalancerStop implements confirm.Gossip.
func (c nodeCloud) LastBalancerStop() (stop time.Time) {
	if last := c.node.balancerStop.Load(); last != nil {
		return *last
	}
	return stop
}

// watchBalancers notes the goodbyes of balancers until ctx ends.
func (n *Node) watchBalancers(ctx context.Context) error {
	var hadGoodbye map[string]bool
	for view := range n.members.Watch(ctx) {
		hasGoodbye := map[string]bool{}
		for _, other := range view.Nodes {
			if other.Role != cluster.RoleBalancer {
				continue
			}
			hasGoodbye[other.Tag] = other.State == cluster.Leaving || other.State == cluster.Left
			if hasGoodbye[other.Tag] && !hadGoodbye[other.Tag] {
				n.balancerStop.Store(new(time.Now()))
			}
		}
		hadGoodbye = hasGoodbye
	}
	return nil
}
