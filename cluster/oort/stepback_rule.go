package oort

import (
	"cmp"
	"slices"
	"time"

	"github.com/halleycomet/halley/cluster"
)

// This file has the rule of "Stepping back" in the package overview, as pure functions.

const (
	defaultStepBackAfter = 10 * time.Second
	// returnDivisor: a comet returns after StepBackAfter/returnDivisor. The wait bridges the moments in which
	// gossip takes a live comet for dead, and lets comets that return together see each other.
	returnDivisor = 5
)

// verdict is a comet's standing, and how long the reasons for another one have lasted.
type verdict struct {
	standing     cluster.Standing
	yieldingFor  map[incarnation]time.Duration // how long it has had to give way to each comet
	returningFor time.Duration                 // how long it has been Returning
}

type incarnation struct{ name, tag string }

// decideStanding returns the verdict that follows v when elapsed has passed. self is this comet, with its number
// of links, and unlinked are the comets with which it has no two-way link. It gives way to those that outrank it, and
// to rivals whatever their rank.
//
// A comet that is Yielding holds nobody back. So when several links fail at once, the comets agree on who
// stays before the first one steps back, and none moves its clients for one that leaves as well.
func decideStanding(v verdict, self cluster.Node, unlinked []cluster.Node, elapsed, patience time.Duration, rivals ...cluster.Node) verdict {
	self.Standing = v.standing
	next := verdict{yieldingFor: make(map[incarnation]time.Duration)}
	overdue := false
	for i, n := range slices.Concat(unlinked, rivals) {
		stays := n.Standing == cluster.Serving || n.Standing == cluster.Returning
		if n.State != cluster.Up || !stays || (i < len(unlinked) && !outranks(&n, &self)) {
			continue
		}
		// Each comet is timed separately, so that the short outages of a rolling restart do not add up.
		who := incarnation{n.Name, n.Tag}
		since, known := v.yieldingFor[who]
		if known {
			since += elapsed
		}
		next.yieldingFor[who] = since
		// Only for one that serves already, so that somebody is always left.
		overdue = overdue || (since >= patience && n.Standing == cluster.Serving)
	}
	out := isOutOfService(v.standing)
	switch {
	case overdue, out && len(next.yieldingFor) > 0:
		next.standing = cluster.CutOff
	case len(next.yieldingFor) > 0:
		next.standing = cluster.Yielding
	case v.standing == cluster.CutOff:
		next.standing = cluster.Returning
	case out && v.returningFor+elapsed < patience/returnDivisor:
		next.standing, next.returningFor = cluster.Returning, v.returningFor+elapsed
	default:
		next.standing = cluster.Serving
	}
	return next
}

func isOutOfService(s cluster.Standing) bool { return s == cluster.CutOff || s == cluster.Returning }

// outranks reports whether a stays when a and b have no link. Among equals it prefers the one that can be
// dialled: balancers may not reach the other either, and then nobody would serve. Next it prefers the one that
// has the clients, so that neither a newcomer nor the loss of a third comet moves them.
func outranks(a, b *cluster.Node) bool {
	if a.Links != b.Links {
		return a.Links > b.Links
	}
	if a.Inbound != b.Inbound {
		return a.Inbound > b.Inbound
	}
	if isOutOfService(a.Standing) != isOutOfService(b.Standing) {
		return isOutOfService(b.Standing)
	}
	return cmp.Or(a.Started.Compare(b.Started), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Tag, b.Tag)) < 0
}
