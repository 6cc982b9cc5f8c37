package drain

import (
	"cmp"
	"slices"
)

// This file computes which moves of clients even out the load of comets.

// cometLoad is the clients of one comet.
type cometLoad struct {
	weight  int  // positive
	clients int  // how many it has
	fixed   int  // how many of them cannot be moved
	closed  bool // it may give clients away, but takes none
}

// rebalancePlan has, for each comet, the number of clients that it takes, or gives away if negative. The sum is 0.
type rebalancePlan []int

// planEvenLoad returns the fewest moves after which each comet is within one client of its share by weight. A comet that cannot
// reach its share, because of its fixed clients or because it is closed, gets as near as it can, and the others share
// the rest.
func planEvenLoad(loads []cometLoad) rebalancePlan {
	plan := make(rebalancePlan, len(loads))
	free := make([]int, len(loads)) // the comets that get their share
	for i := range free {
		free[i] = i
	}
	clients := 0
	for _, l := range loads {
		clients += l.clients
	}
	for len(free) > 0 {
		weights := 0
		for _, i := range free {
			weights += loads[i].weight
		}
		// Holding one comet at a bound changes the shares of the others. Only the side that is further out in all is sure
		// to stay at its bounds.
		var above, below []int
		excess := 0
		for _, i := range free {
			l := loads[i]
			share := clients * l.weight // times weights, as are the bounds
			if least := min(l.fixed, l.clients) * weights; share < least {
				above, excess = append(above, i), excess+least-share
			} else if most := l.clients * weights; l.closed && share > most {
				below, excess = append(below, i), excess+most-share
			}
		}
		bound := below
		if excess >= 0 {
			bound = above
		}
		if len(bound) == 0 {
			plan.divideByWeight(loads, free, clients, weights)
			break
		}
		for _, i := range bound {
			if excess >= 0 {
				plan[i] = min(loads[i].fixed-loads[i].clients, 0)
			}
			clients -= loads[i].clients + plan[i]
		}
		free = slices.DeleteFunc(free, func(i int) bool { return slices.Contains(bound, i) })
	}
	return plan
}

// divideByWeight shares clients out among some comets. Shares are rounded up first where that saves a move.
func (p rebalancePlan) divideByWeight(loads []cometLoad, among []int, clients, weights int) {
	left := clients
	for _, i := range among {
		share := clients * loads[i].weight / weights
		p[i], left = share-loads[i].clients, left-share
	}
	fraction := func(i int) int { return clients * loads[i].weight % weights }
	among = slices.DeleteFunc(among, func(i int) bool { return fraction(i) == 0 })
	claim := func(i int) int {
		if p[i] < 0 {
			return weights + fraction(i)
		}
		return fraction(i)
	}
	slices.SortStableFunc(among, func(i, j int) int { return cmp.Compare(claim(j), claim(i)) })
	for _, i := range among[:left] {
		p[i]++
	}
}

// moves returns how many clients the plan moves.
func (p rebalancePlan) moves() (n int) {
	for _, change := range p {
		n += max(change, 0)
	}
	return n
}

// worthwhile reports whether a comet is more than a tenth away from where the plan would bring it.
func (p rebalancePlan) worthwhile(loads []cometLoad) bool {
	for i, change := range p {
		if 10*max(change, -change) > loads[i].clients+change {
			return true
		}
	}
	return false
}
