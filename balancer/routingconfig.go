package balancer

import (
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/invalid"
)

// Routing says how to choose a comet, in addition to [Config.Keys] and [Config.Place].
type Routing struct {
	// IPPrefix4 and IPPrefix6 are how many leading bits of a client's address are used for routing.
	// Shorter prefixes keep clients whose address changes within a network on their comet, but send
	// whole networks to one comet. Defaults 32, the whole address, and 64: IPv6 hosts take a new
	// address within their /64 at least daily.
	IPPrefix4, IPPrefix6 int

	// SlowStart is the ramp-up time for a comet that becomes healthy while others are in use. During that time, its
	// share of new sessions grows evenly from zero to what it would get by load. This does not apply to comets that are
	// healthy when the balancer starts, or to sessions placed by address or by a re-pinned cookie. Default 10 s; 0
	// disables it.
	SlowStart time.Duration

	// LearnSessions is how many sessions to remember. It is for clients without cookies whose servers are not
	// Halley's, because the clientIds of such servers do not name the server. It also lets WebSockets be
	// placed by load when comets are listed rather than found by gossip. The balancer learns the clientIds
	// from the replies to handshakes, and can therefore place new sessions by load. Each balancer knows only
	// what it has seen. An entry takes about 200 bytes; the least recently used is dropped first.
	// [Config.Keys] must include ClientID. Default 0: disabled.
	LearnSessions int

	// LearnTime is how long to remember a clientId that is not used over HTTP and has no WebSocket. Keep it above the time
	// that comets hold a poll. Default 5 min.
	LearnTime time.Duration

	// RouteCookie is the name of a cookie by which another proxy has kept users with their servers, such as that of
	// HAProxy's "cookie … insert", or a JSESSIONID with a route. Its value is the name of a server in [Config.Comets],
	// or ends in a dot and that name. It is read while a browser has no pin of the balancer's, and never set.
	// [Config.Keys] must include Cookie. Default none.
	RouteCookie string

	// SharedSessions says that the listed servers keep their sessions in a common store, as Faye does with Redis. When
	// one dies or drains, its clients then go on at another with the same session. LearnSessions has no effect then.
	// Default false: they are told to handshake.
	SharedSessions bool
}

// maxLearn limits Routing.LearnSessions to about 2 GB.
const maxLearn = 10_000_000

// DefaultRouting returns the defaults described with the fields.
func DefaultRouting() Routing {
	return Routing{IPPrefix4: 32, IPPrefix6: 64, SlowStart: 10 * time.Second, LearnTime: 5 * time.Minute}
}

func (r *Routing) validate() error {
	var errs invalid.Errors
	if r.IPPrefix4 < 1 || r.IPPrefix4 > 32 {
		errs.Addf("ip-prefix4", "%d is not between 1 and 32", r.IPPrefix4)
	}
	if r.IPPrefix6 < 1 || r.IPPrefix6 > 128 {
		errs.Addf("ip-prefix6", "%d is not between 1 and 128", r.IPPrefix6)
	}
	if r.SlowStart < 0 {
		errs.Addf("slow-start", "%v is negative", r.SlowStart)
	}
	if r.LearnSessions < 0 || r.LearnSessions > maxLearn {
		errs.Addf("learn-sessions", "%d is not between 0 and %d", r.LearnSessions, maxLearn)
	}
	if r.LearnTime <= 0 {
		errs.Addf("learn-time", "%v is not positive", r.LearnTime)
	}
	if r.RouteCookie != "" && (&bayeux.Cookie{Name: r.RouteCookie}).Validate() != nil {
		errs.Addf("route-cookie", "%q is not a cookie name", r.RouteCookie)
	}
	return errs.Err()
}
