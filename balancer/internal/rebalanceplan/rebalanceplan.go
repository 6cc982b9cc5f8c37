// Package rebalanceplan computes which moves of clients even out the load of comets.
package rebalanceplan

import (
	"cmp"
	"slices"
)

// Load is the clients of one comet.
type Load struct {
	Weight  int  // positive
	Clients int  // how many it has
	Fixed   int  // how many of them cannot be moved
	Closed  bool // it may give clients away, but takes none
}

// Plan has, for each comet, the number of clients that it takes, or gives away if negative. The sum is 0.
type Plan []int

// Even returns the fewest moves after which each comet is within one client of its share by weight. A comet that cannot
// reach its share, because of its fixed clients or because it is closed, gets as near as it can, and the others share
// the rest.
func Even(loads []Load) Plan {
	plan := make(Plan, len(loads))
	free := make([]int, len(loads)) // the comets that get their share
	for i := range free {
		free[i] = i
	}
	clients := 0
	for _, l := range loads {
		clients += l.Clients
	}
	for len(free) > 0 {
		weights := 0
		for _, i := range free {
			weights += loads[i].Weight
		}
		// Holding one comet at a bound changes the shares of the others. Only the side that is further out in all is sure
		// to stay at its bounds.
		var above, below []int
		excess := 0
		for _, i := range free {
			l := loads[i]
			share := clients * l.Weight // times weights, as are the bounds
			if least := min(l.Fixed, l.Clients) * weights; share < least {
				above, excess = append(above, i), excess+least-share
			} else if most := l.Clients * weights; l.Closed && share > most {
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
				plan[i] = min(loads[i].Fixed-loads[i].Clients, 0)
			}
			clients -= loads[i].Clients + plan[i]
		}
		free = slices.DeleteFunc(free, func(i int) bool { return slices.Contains(bound, i) })
	}
	return plan
}

// divideByWeight shares clients out among some comets. Shares are rounded up first where that saves a move.
func (p Plan) divideByWeight(loads []Load, among []int, clients, weights int) {
	left := clients
	for _, i := range among {
		share := clients * loads[i].Weight / weights
		p[i], left = share-loads[i].Clients, left-share
	}
	fraction := func(i int) int { return clients * loads[i].Weight % weights }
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

// Moves returns how many clients the plan moves.
func (p Plan) Moves() (n int) {
	for _, change := range p {
		n += max(change, 0)
	}
	return n
}

// Worthwhile reports whether a comet is more than a tenth away from where the plan would bring it.
func (p Plan) Worthwhile(loads []Load) bool {
	for i, change := range p {
		if 10*max(change, -change) > loads[i].Clients+change {
			return true
		}
	}
	return false
}
