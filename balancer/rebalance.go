package balancer

import (
	"errors"
	"time"

	"github.com/halleycomet/halley/balancer/internal/drain"
)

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
	// address, and those that share the cookie by which they are routed. With several paths, any client that polls may share it.
	Unmovable int `json:"unmovable"`
	// Denied counts the moved clients whose next handshake was refused for good. If most are, the rebalancing is Stopped,
	// and no automatic one begins until [Balancer.Rebalance] is called.
	Denied  int  `json:"denied"`
	Stopped bool `json:"stopped,omitempty"`
	// Even reports whether each comet had its share of this balancer's clients, within a tenth, at the last count.
	Even bool `json:"even"`
}

// UnderWay reports whether there is a rebalancing that has not ended. s may be nil.
func (s *RebalanceStatus) UnderWay() bool { return (*drain.RebalanceStatus)(s).UnderWay() }

// Rebalance begins to move this balancer's clients from the comets with more than their share by weight to those with
// less, unless all are within a tenth of it. Clients move as in a drain, but none by force. If a rebalancing is under
// way, that one goes on. [Balancer.Rebalancing] tells the progress. The [Balancer.Peers] do the same, one at a time.
func (b *Balancer) Rebalance() error {
	if !b.drains.Rebalance() {
		return ErrFewComets
	}
	return nil
}

// Rebalancing returns the status of the latest rebalancing, or nil if there has been none.
func (b *Balancer) Rebalancing() *RebalanceStatus { return (*RebalanceStatus)(b.drains.Rebalancing()) }
