package fleet

import (
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/internal/web/endpoint"
)

// NoteAPI records the value of [endpoint.APIHeader] in an answer of c, which is empty if c does not have the API.
func (f *Fleet) NoteAPI(c *Comet, value string) {
	offers := value == endpoint.APIOffered
	if offers || value == endpoint.APIElsewhere {
		c.hasShownAPI.Store(true)
		f.hasAPI.Store(true)
	}
	if c.offersAPI.Swap(offers) != offers {
		f.update(func() { f.dirty = true }) // wakes the requests that wait for a comet
	}
}

// HasAPI reports whether any comet has shown the API since the start. It stays true however long those comets are away, because
// their callers still send the token.
func (f *Fleet) HasAPI() bool { return f.hasAPI.Load() }

// HasShownAPI reports whether c has ever shown the API, even if it takes no requests for it now.
func (c *Comet) HasShownAPI() bool { return c.hasShownAPI.Load() }

// routeAPI chooses among the comets that offer the API. A caller stays with one comet, so that its messages cannot
// overtake each other. Comets that take no new sessions are the last resort.
func routeAPI(r *RoutingKeys, s *Snapshot, o *routeOptions) Decision {
	to := chooseByHashAmong(s.Comets, o.prefixes.key(r.IP), func(c *Comet) (rank int, weight uint64) {
		if !c.offersAPI.Load() || !c.IsAlive() || c.Is(lifecycle.Unknown) {
			return worstRank, 0
		}
		rank, weight = workSession.rank(c)
		if weight == 0 {
			return worstRank, 1
		}
		return rank, weight
	})
	if to == nil {
		return Decision{Reason: ReasonAPINoComet}
	}
	return Decision{Comet: to, Reason: ReasonAPI}
}
