package balancer

import (
	"net"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/invalid"
)

// Routing says how to choose a comet, in addition to [Config.Keys] and [Config.Place].
type Routing struct {
	// IPPrefix4 and IPPrefix6 are how many leading bits of a client's address are used for routing
	// and for [Admission.HandshakeRatePrefix]. IPPrefix6 also applies to the other limits per address.
	// Shorter prefixes keep clients whose address changes within a network on their comet, but send
	// whole networks to one comet. Defaults 32, the whole address, and 64: IPv6 hosts take a new
	// address within their /64 at least daily.
	IPPrefix4, IPPrefix6 int

	// SlowStart is the ramp-up time for a comet that becomes healthy while others are in use. During that time, its
	// share of new sessions grows evenly from zero to what it would get by load. This does not apply to comets that are
	// healthy when the balancer starts, or to sessions placed by address or by a replaced cookie. Default 10 s; 0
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
	// or ends in a dot and that name. It is read while a browser has no affinity cookie of the balancer's, and never set.
	// [Config.Keys] must include Cookie. Default none.
	RouteCookie string

	// SharedSessions says that the listed servers keep their sessions in a common store, as Faye does with Redis. When
	// one dies or drains, its clients then go on at another with the same session. LearnSessions has no effect then.
	// Default false: they are told to handshake.
	SharedSessions bool
}

// maxLearnSessions limits Routing.LearnSessions to about 2 GB.
const maxLearnSessions = 10_000_000

// defaultRouting returns the defaults described with the fields.
func defaultRouting() Routing {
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
	if r.LearnSessions < 0 || r.LearnSessions > maxLearnSessions {
		errs.Addf("learn-sessions", "%d is not between 0 and %d", r.LearnSessions, maxLearnSessions)
	}
	if r.LearnTime <= 0 {
		errs.Addf("learn-time", "%v is not positive", r.LearnTime)
	}
	if r.RouteCookie != "" && (&bayeux.Cookie{Name: r.RouteCookie}).Validate() != nil {
		errs.Addf("route-cookie", "%q is not a cookie name", r.RouteCookie)
	}
	return errs.Err()
}

// Discovery says where to find comets that do not gossip, in addition to [Config.Comets].
type Discovery struct {
	// CometsFile is a file that lists comets in the format of [Config.Comets], one per line; # begins a comment. It may
	// also be a YAML sequence of such strings, or of mappings with url, name, weight, backup and family. It is checked
	// for changes every second. A file that cannot be used, or lists no comet, changes nothing. To update it, write a
	// new file and rename it over the old one. Changing the path needs a restart. Default none.
	CometsFile string `reload:"restart"`

	// DNSInterval is the pause between two lookups of a name, give or take 10 %. New comets are
	// used at once. A missing comet is drained when the next answer lacks it, too. No answer, or an
	// empty one, changes nothing. Default 5 s.
	DNSInterval time.Duration

	// DNSServer is the name server to ask, as host:port. Needs a restart. Default empty: that of
	// the system.
	DNSServer string `reload:"restart"`
}

// defaultDiscovery returns the defaults described with the fields.
func defaultDiscovery() Discovery { return Discovery{DNSInterval: 5 * time.Second} }

func (d *Discovery) validate() error {
	var errs invalid.Errors
	if d.DNSInterval <= 0 {
		errs.Addf("dns-interval", "%v is not positive", d.DNSInterval)
	}
	if d.DNSServer != "" {
		if host, port, err := net.SplitHostPort(d.DNSServer); err != nil || host == "" || port == "" {
			errs.Addf("dns-server", "%q is not an address like 10.0.0.2:53", d.DNSServer)
		}
	}
	return errs.Err()
}

// Outliers configures how failed requests reveal a bad comet, in addition to health checks, and how many
// comets may be out of use at a time. None of this applies to a comet that refuses connections: it is down
// at once.
type Outliers struct {
	// PassiveFailures is how many clients must see a comet fail within PassiveWindow to make it suspect.
	// Failures are connections that hang or break, invalid or late answers, and the statuses 500, 502, 503 and
	// 504. Each client counts once, and one address can contribute at most half of the count. A suspect comet
	// is checked at once. It is also how many clients in a row must see a handshake fail, before the comet gets no new
	// sessions whatever its checks say, unless the address is the only key. Default 5; 0 disables both.
	PassiveFailures int

	// PassiveWindow is how long a failure counts towards PassiveFailures. Default 10 s.
	PassiveWindow time.Duration

	// MaxEjected is the maximum percentage of comets that may be down because of failed checks or hanging connections,
	// or suspect because of PassiveFailures. The resulting number of comets is rounded up, to at least one. When more
	// fail at the same time, the cause may be this balancer's own network. A comet that would exceed the limit becomes
	// suspect instead of down, unless it has failed everybody for 20 s. Default 50.
	MaxEjected int
}

// defaultOutliers returns the defaults described with the fields.
func defaultOutliers() Outliers {
	return Outliers{PassiveFailures: 5, PassiveWindow: 10 * time.Second, MaxEjected: 50}
}

// maxPassiveFailures limits how many clients are remembered for each comet.
const maxPassiveFailures = 100

func (o *Outliers) validate() error {
	var errs invalid.Errors
	if o.PassiveFailures < 0 || o.PassiveFailures > maxPassiveFailures {
		errs.Addf("passive-failures", "%d is not between 0 and %d", o.PassiveFailures, maxPassiveFailures)
	}
	if o.PassiveWindow <= 0 {
		errs.Addf("passive-window", "%v is not positive", o.PassiveWindow)
	}
	if o.MaxEjected < 0 || o.MaxEjected > 100 {
		errs.Addf("max-ejected", "%d is not between 0 and 100 percent", o.MaxEjected)
	}
	return errs.Err()
}
