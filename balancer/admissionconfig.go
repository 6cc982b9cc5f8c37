package balancer

import (
	"time"

	"github.com/halleycomet/halley/internal/invalid"
)

// Admission limits the rate of new sessions and what a client may use. Each balancer counts for itself: with several in
// front of the same comets, each admits the full amount.
type Admission struct {
	// HandshakeBurst is the size of a burst of handshakes, expressed as a time at [Config.HandshakeRate]. With 1 s, one
	// second's worth of handshakes is admitted at once after a pause. Default 250 ms.
	HandshakeBurst time.Duration

	// HandshakeWait is how long a handshake, or an upgrade of the Bayeux path, waits for its turn. A random time
	// between Limits.RetryMin and RetryMax is added. If its turn has not come by then, it is refused, and the client
	// tries again. Default 2 s.
	HandshakeWait time.Duration

	// HandshakeRatePrefix is how many handshakes and upgrades per second one client network may
	// begin. [Routing] sets the size of a network, by default one IPv4 address or one IPv6 /64.
	// Companies, mobile networks and proxies outside [Config.TrustedProxies] have many clients
	// behind one address. Default 0: no limit.
	HandshakeRatePrefix int

	// RequestsPerIP is how many requests per second one address may send. For IPv6, a network of
	// [Routing.IPPrefix6] bits counts as one address. After a pause, twice as many are admitted at once.
	// Excess polls, subscribes, handshakes and upgrades wait for their turn. Other requests are refused;
	// outside the Bayeux path they get 429 and Retry-After. Remember that many clients may share an address.
	// Default 0: no limit.
	RequestsPerIP int `setting:"requests-per-ip"`

	// MaxConns limits all client connections. At the limit, the balancer makes room by closing idle connections, the
	// longest idle first, and then by refusing requests that wait for a comet. If there are neither, it closes the new
	// connection. Default 0: half of the files that the process may open, less 100, so that each client connection can
	// have a connection to a comet.
	MaxConns int

	// MaxConnsPerIP limits the connections of one address, except [Config.TrustedProxies]. Further
	// ones are closed at once. A browser opens about six, and one per WebSocket. Default 0: no
	// limit.
	MaxConnsPerIP int
}

// DefaultAdmission returns the defaults described with the fields.
func DefaultAdmission() Admission {
	return Admission{HandshakeBurst: 250 * time.Millisecond, HandshakeWait: 2 * time.Second}
}

func (a *Admission) validate() error {
	var errs invalid.Errors
	for _, d := range []struct {
		setting string
		value   time.Duration
		most    time.Duration
	}{
		{"handshake-burst", a.HandshakeBurst, time.Minute},
		{"handshake-wait", a.HandshakeWait, time.Minute},
	} {
		if d.value < 0 || d.value > d.most {
			errs.Addf(d.setting, "%v is not between 0 and %v", d.value, d.most)
		}
	}
	for _, n := range []struct {
		setting string
		value   int
	}{
		{"handshake-rate-prefix", a.HandshakeRatePrefix},
		{"requests-per-ip", a.RequestsPerIP},
		{"max-conns", a.MaxConns},
		{"max-conns-per-ip", a.MaxConnsPerIP},
	} {
		if n.value < 0 {
			errs.Addf(n.setting, "%d is negative", n.value)
		}
	}
	if a.MaxConns > 0 && a.MaxConnsPerIP > a.MaxConns {
		errs.Addf("max-conns-per-ip", "%d is above max-conns %d", a.MaxConnsPerIP, a.MaxConns)
	}
	return errs.Err()
}
