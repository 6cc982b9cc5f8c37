package fleet

import (
	"slices"
	"time"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/internal/web/endpoint"
)

// apiMemory is how long the API's path stays the API's after the last comet that had it. While that comet restarts, its
// callers' requests and tokens must not go to other servers.
const apiMemory = time.Minute

// NoteAPI records the value of [endpoint.APIHeader] in an answer of c, which is empty if c does not have the API.
func (f *Fleet) NoteAPI(c *Comet, value string) {
	offers := value == endpoint.APIOffered
	if offers || value == endpoint.APIElsewhere {
		f.apiSeen.Store(new(time.Now()))
	}
	if c.offersAPI.Swap(offers) != offers {
		f.update(func() { f.dirty = true }) // wakes the requests that wait for a comet
	}
}

// HasAPI reports whether the API's path belongs to the API. Otherwise it is a path like any other.
func (f *Fleet) HasAPI() bool {
	seen := f.apiSeen.Load()
	return (seen != nil && time.Since(*seen) < apiMemory) ||
		slices.ContainsFunc(f.Snapshot().Comets, func(c *Comet) bool { return c.offersAPI.Load() })
}

// routeAPI chooses among the comets that offer the API. A caller stays with one comet, so that its messages cannot
// overtake each other. Comets that take no new sessions are the last resort.
func routeAPI(r *RoutingKeys, s *Snapshot, o *routeOptions) Decision {
	to := chooseByHashAmong(s.Comets, o.prefixes.Key(r.IP), func(c *Comet) (rank int, weight uint64) {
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
