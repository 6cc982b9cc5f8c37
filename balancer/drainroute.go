package balancer

import (
	"bytes"
	"strings"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/bayeux"
)

// formerly routes a request that has only its address as a key to the comet it used before that comet
// began to drain. Otherwise the request would go elsewhere at once and leave its session behind. If the
// client has already moved, the draining comet does not know the session, and the request is then routed
// normally.
func (b *Balancer) formerly(rq *request, d fleet.Decision) (fleet.Decision, bool) {
	if d.Reason != ReasonIP || rq.stranger || b.drains.active.Load() == 0 {
		return d, false
	}
	emptying := func(c *fleet.Comet) bool { return backendOf(c).emptying() && !b.sharesSessions(c) }
	c := b.fleet.Formerly(rq.IP, emptying)
	if c == nil || !emptying(c) {
		return d, false
	}
	return fleet.Decision{Comet: c, Reason: ReasonDraining}, true
}

// mayMove reports whether a request must leave the fast path, because its client may be moved or may have been. It also
// counts a poll for a rebalancing.
func (b *Balancer) mayMove(rq *request, d fleet.Decision) bool {
	if b.drains.active.Load() > 0 && (d.Reason == ReasonIP || rq.out.Held && backendOf(d.Comet.Current()).drain.Load() != nil && !d.Comet.Keeps()) {
		return true
	}
	if !rq.out.Held {
		return false
	}
	ro, _ := b.pollArrived(rq, d)
	return ro != nil
}

// disowns reports whether an answer says that the comet does not know the session, and neither accepts nor
// delivers anything. Only then can the answer be dropped and the request sent to another comet.
func disowns(answer []byte) (unknown bool) {
	if !bytes.Contains(answer, []byte(`"402::`)) {
		return false // spares most answers the parsing
	}
	replies, err := bayeux.Parse(answer)
	if err != nil {
		return false
	}
	for i := range replies {
		m := &replies[i]
		if m.Successful || !m.HasSuccessful {
			return false
		}
		unknown = unknown || strings.HasPrefix(m.Error, "402::")
	}
	return unknown
}

// emptying tells whether the comet drains, and still has clients.
func (to *backend) emptying() bool {
	dr := to.drain.Load()
	return dr != nil && !dr.done.Load()
}
