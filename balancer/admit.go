package balancer

import (
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/ratelimit"
	"github.com/prometheus/client_golang/prometheus"
)

// Reasons for refusing a request because of a rate limit.
const (
	// ReasonHandshakeRate: all clients together exceed [Config.HandshakeRate].
	ReasonHandshakeRate Reason = "handshake_rate"
	// ReasonHandshakePrefix: the client's network exceeds [Admission.HandshakeRatePrefix].
	ReasonHandshakePrefix Reason = "handshake_rate_prefix"
	// ReasonRequestsPerIP: the client's address exceeds [Admission.RequestsPerIP].
	ReasonRequestsPerIP Reason = "requests_per_ip"
)

const (
	// maxKeys is how many networks, and how many addresses, are remembered. Each takes
	// about 100 bytes.
	maxKeys = 100_000
	// requestsBurst is the burst of requests-per-ip, as a duration: a page load sends several requests at
	// once.
	requestsBurst = 2 * time.Second
)

// admission rate-limits new sessions, and requests per address.
type admission struct {
	// Fixed after construction.
	clock func() time.Time
	since time.Time

	// Safe for any goroutine.
	waiting atomic.Int64 // requests waiting for their turn

	mu sync.Mutex
	// Guarded by mu.
	all      ratelimit.Limiter
	networks ratelimit.Keyed[netip.Prefix]
	ips      ratelimit.Keyed[netip.Addr]
}

func newAdmission(clock func() time.Time) *admission {
	return &admission{
		clock: clock, since: clock().Add(-time.Hour), // in the past, so that the full burst is available at once
		networks: ratelimit.NewKeyed[netip.Prefix](maxKeys), ips: ratelimit.NewKeyed[netip.Addr](maxKeys),
	}
}

// now reads the monotonic clock.
func (a *admission) now() int64 { return int64(a.clock().Sub(a.since)) }

// handshake reserves a turn for a handshake and returns how long to wait for it. If the wait would exceed
// patience, it returns the reason for refusing instead. takers is the number of comets that accept new
// sessions.
func (a *admission) handshake(conf *Config, ip netip.Addr, takers int, patience time.Duration) (after time.Duration, why Reason) {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := a.now()
	var wait time.Duration
	if rate := conf.HandshakeRatePrefix; rate > 0 {
		after, ok := a.networks.Reserve(conf.network(ip), now, time.Second/time.Duration(rate), time.Second, patience)
		if !ok {
			return 0, ReasonHandshakePrefix
		}
		wait = after
	}
	rate := time.Duration(conf.HandshakeRate * max(1, takers))
	after, ok := a.all.Reserve(now, time.Second/rate, conf.HandshakeBurst, patience)
	if !ok {
		return 0, ReasonHandshakeRate
	}
	return max(after, wait), ""
}

// move is like handshake, for the rate of a single comet.
func (a *admission) move(conf *Config, to *backend, patience time.Duration) (after time.Duration, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return to.moves.Reserve(a.now(), time.Second/time.Duration(conf.HandshakeRate), conf.HandshakeBurst, patience)
}

// request returns how long a request from ip must wait. If that exceeds patience, ok is false and after
// says when the client may send another.
func (a *admission) request(conf *Config, ip netip.Addr, patience time.Duration) (after time.Duration, ok bool) {
	rate := conf.RequestsPerIP
	if rate <= 0 {
		return 0, true
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.ips.Take(conf.address(ip), a.now(), time.Second/time.Duration(rate), requestsBurst, max(0, patience))
}

// mayRequest is like request, but allows no wait. It is for callers that leave the refusal to the
// handler, which checks again.
func (a *admission) mayRequest(conf *Config, ip netip.Addr) bool {
	rate := conf.RequestsPerIP
	if rate <= 0 {
		return true
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	_, ok := a.ips.Reserve(conf.address(ip), a.now(), time.Second/time.Duration(rate), requestsBurst, 0)
	return ok
}

var (
	waitingDesc = prometheus.NewDesc("halley_balancer_admitting", "Handshakes and upgrades waiting for their turn.", nil, nil)
	pacesDesc   = prometheus.NewDesc("halley_balancer_paced_clients", "Client networks and addresses whose request rate is being tracked.", []string{"by"}, nil)
	lostDesc    = prometheus.NewDesc("halley_balancer_paced_forgotten_total", "Client networks and addresses dropped from tracking for lack of room while they were over their limit.", []string{"by"}, nil)
)

// Describe implements prometheus.Collector.
func (a *admission) Describe(ch chan<- *prometheus.Desc) {
	ch <- waitingDesc
	ch <- pacesDesc
	ch <- lostDesc
}

// Collect implements prometheus.Collector.
func (a *admission) Collect(ch chan<- prometheus.Metric) {
	a.mu.Lock()
	networks, ips, lostNetworks, lostIPs := a.networks.Len(), a.ips.Len(), a.networks.Forgotten(), a.ips.Forgotten()
	a.mu.Unlock()
	ch <- prometheus.MustNewConstMetric(waitingDesc, prometheus.GaugeValue, float64(a.waiting.Load()))
	for _, m := range []struct {
		by      string
		n, lost int
	}{{"network", networks, lostNetworks}, {"ip", ips, lostIPs}} {
		ch <- prometheus.MustNewConstMetric(pacesDesc, prometheus.GaugeValue, float64(m.n), m.by)
		ch <- prometheus.MustNewConstMetric(lostDesc, prometheus.CounterValue, float64(m.lost), m.by)
	}
}

// network returns the prefix under which a client's handshakes are counted.
func (c *Config) network(ip netip.Addr) netip.Prefix {
	bits := c.Routing.IPPrefix6
	if ip.Is4() {
		bits = c.Routing.IPPrefix4
	}
	net, _ := ip.Prefix(bits) // the zero address gives the zero prefix
	return net
}

// address returns the key for per-address limits: the address itself for IPv4, and for IPv6 the network
// from which a single host draws its addresses.
func (c *Config) address(ip netip.Addr) netip.Addr {
	if net, err := ip.Prefix(c.Routing.IPPrefix6); err == nil && ip.Is6() {
		return net.Addr()
	}
	return ip
}

// admit makes a request that begins a session wait for its turn. The request is not admitted if its turn
// does not come in time or the wait is interrupted.
func (b *Balancer) admit(rq *request) (why Reason, admitted bool) {
	if rq.waits.admitted || rq.Kind != fleet.KindBayeux || !rq.Handshake && !rq.Upgrade {
		return "", true
	}
	rq.waits.inTurn = true
	defer func() { rq.waits.inTurn = false }()
	last := rq.refusedAt(rq.conf.HandshakeWait)
	for {
		seen := b.fleet.Snapshot()
		takers := seen.Takers()
		if takers == 0 {
			return "", true // admit is called again once there is a comet
		}
		after, why := b.admission.handshake(&rq.conf.Config, rq.IP, takers, time.Until(last))
		if why == "" {
			rq.waits.admitted = true
			b.await(rq, time.Now().Add(after), nil)
			return "", rq.woken == wokenDue
		}
		if b.await(rq, last, seen) != wokenNews { // retry if the fleet changes: more comets allow a higher rate
			return why, b.isStopping() && rq.woken == wokenDue // if refused, it would join the herd at the next balancer
		}
	}
}

// admitAt makes a WebSocket that has lost its comet wait for its turn at the next one. The limit of admit is not
// enough: WebSockets move before the fleet knows that their comet is dead, and its share would go to the others.
// It returns again if the fleet may have changed since seen.
func (b *Balancer) admitAt(rq *request, d fleet.Decision, seen *fleet.Snapshot) (again, admitted bool) {
	rq.waits.inTurn = true
	defer func() { rq.waits.inTurn = false }()
	last := rq.refusedAt(rq.conf.HandshakeWait)
	after, ok := b.admission.move(&rq.conf.Config, backendOf(d.Comet), time.Until(last))
	if !ok {
		again = b.await(rq, last, seen) == wokenNews
		return again, b.isStopping() && rq.woken == wokenDue // as in admit
	}
	if after > 0 {
		rq.waits.booked = &d
		b.await(rq, time.Now().Add(after), nil)
	}
	return after > 0, true
}
