package balancer

import "github.com/halleycomet/halley/balancer/internal/fleet"

// formerly routes a request that has only its address as a key to the comet it used before that comet
// began to drain. Otherwise the request would go elsewhere at once and leave its session behind. If the
// client has already moved, the draining comet does not know the session, and the request is then routed
// normally.
func (b *Balancer) formerly(rq *request, d fleet.Decision) (fleet.Decision, bool) {
	if d.Reason != ReasonIP || rq.stranger || b.drains.active.Load() == 0 {
		return d, false
	}
	emptying := func(c *fleet.Comet) bool { return backendOf(c).emptying() }
	c := b.fleet.Formerly(rq.IP, emptying)
	if c == nil || !emptying(c) {
		return d, false
	}
	return fleet.Decision{Comet: c, Reason: ReasonDraining}, true
}

// emptying tells whether clients are being moved from the comet.
func (to *backend) emptying() bool {
	dr := to.drain.Load()
	return dr != nil && !dr.done.Load()
}
