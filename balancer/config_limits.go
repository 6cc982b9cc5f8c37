package balancer

import (
	"time"

	"github.com/halleycomet/halley/internal/invalid"
)

// Limits has sizes and timeouts of requests.
type Limits struct {
	// MaxBody is the maximum size of a request body under [Config.Path], in bytes. These bodies are
	// kept in memory, because they decide the route and may have to be sent again. Other paths are
	// streamed without a limit. Default 1 MiB.
	MaxBody int

	// ReadTimeout limits reading the header of a request and, under [Config.Path], its body. On
	// other paths it limits pauses within the body until the answer begins. Needs a restart.
	// Default 10 s.
	ReadTimeout time.Duration `reload:"restart"`

	// WriteTimeout is how long a write to a client, or to either side of a WebSocket, may make no progress.
	// Needs a restart. Default 30 s.
	WriteTimeout time.Duration `reload:"restart"`

	// IdleTimeout is how long a client connection may stay without a request. Needs a restart.
	// Default 90 s, well above the interval between two polls.
	IdleTimeout time.Duration `reload:"restart"`

	// DialTimeout limits a dial to a comet. Default 1 s.
	DialTimeout time.Duration

	// Redial is how long a request retries dials that time out. After that the comet is suspect, and a handshake goes to
	// another one. There is always at least one retry. A refused dial is final. Default 1 s.
	Redial time.Duration

	// ConnectTimeout is how long a comet may hold a /meta/connect. Keep it above the comets' timeout (at most 30 s by
	// default for CometD and Halley) plus network delays. It also limits pauses within a streamed answer. While the
	// request body is being streamed too, it expires only if both directions pause for that long. Default 5 min.
	ConnectTimeout time.Duration

	// UpstreamTimeout is how long a comet may send nothing while it answers any other request.
	// Default 30 s.
	UpstreamTimeout time.Duration

	// Hold is how long a request waits when no comet can take it, before the balancer answers it itself.
	// Default 2 s.
	Hold time.Duration

	// RetryMin and RetryMax are how long a handshake, an upgrade or a poll waits before it is refused, in
	// addition to Hold or [Admission.HandshakeWait]. Each waits for a random time in between. Clients are not
	// advised to wait instead, since many ignore the interval or take it for seconds. Defaults 2 s and 5 s.
	RetryMin, RetryMax time.Duration

	// MaxIdle is how many idle connections to keep to each comet. Default 256.
	MaxIdle int

	// MaxIdleTime is how long to keep an idle connection to a comet. Keep it below the comet's own
	// limit (5 s for Node.js). Default 4 s.
	MaxIdleTime time.Duration

	// Comet limits the concurrent use of one comet.
	Comet CometLimits `prefix:"comet-"`

	// QueueTime is how long a request waits for a comet that is at a limit, before the balancer
	// answers it itself. Keep it below the time after which clients give up (CometD: 10 s beyond
	// the timeout). Default 5 s.
	QueueTime time.Duration
}

// defaultLimits returns the defaults described with the fields.
func defaultLimits() Limits {
	return Limits{
		MaxBody:         1 << 20,
		ReadTimeout:     10 * time.Second,
		WriteTimeout:    30 * time.Second,
		IdleTimeout:     90 * time.Second,
		DialTimeout:     time.Second,
		Redial:          time.Second,
		ConnectTimeout:  5 * time.Minute,
		UpstreamTimeout: 30 * time.Second,
		Hold:            2 * time.Second,
		RetryMin:        2 * time.Second,
		RetryMax:        5 * time.Second,
		MaxIdle:         256,
		MaxIdleTime:     4 * time.Second,
		Comet:           CometLimits{MaxQueue: 1024},
		QueueTime:       5 * time.Second,
	}
}

func (l *Limits) validate() error {
	var errs invalid.Errors
	for _, d := range []struct {
		setting string
		value   time.Duration
	}{
		{"read-timeout", l.ReadTimeout},
		{"write-timeout", l.WriteTimeout},
		{"idle-timeout", l.IdleTimeout},
		{"dial-timeout", l.DialTimeout},
		{"redial", l.Redial},
		{"connect-timeout", l.ConnectTimeout},
		{"upstream-timeout", l.UpstreamTimeout},
		{"retry-min", l.RetryMin},
		{"max-idle-time", l.MaxIdleTime},
		{"queue-time", l.QueueTime},
	} {
		if d.value <= 0 {
			errs.Addf(d.setting, "%v is not positive", d.value)
		}
	}
	if l.Hold < 0 {
		errs.Addf("hold", "%v is negative", l.Hold)
	}
	if l.RetryMax < l.RetryMin {
		errs.Addf("retry-max", "%v is below retry-min %v", l.RetryMax, l.RetryMin)
	}
	if l.MaxBody <= 0 {
		errs.Addf("max-body", "%d is not positive", l.MaxBody)
	}
	if l.MaxIdle < 0 {
		errs.Addf("max-idle", "%d is negative", l.MaxIdle)
	}
	errs.Join(l.Comet.validate())
	return errs.Err()
}

// CometLimits limit this balancer's concurrent use of each comet. While a comet is at a limit, requests of its sessions
// queue and new sessions go to other comets, unless the address is the only key. 0 disables a limit, except that a
// MaxQueue of 0 means that no request is queued.
type CometLimits struct {
	// MaxConns is the maximum number of connections in use: for requests, held polls and WebSockets.
	// Idle connections, of which there are up to [Limits.MaxIdle], are closed to make room. Default 0.
	MaxConns int

	// MaxHeld is the maximum number of pending requests with a /meta/connect, which the comet may hold.
	// Default 0.
	MaxHeld int

	// MaxWaiting is the maximum number of other pending requests. It protects a comet that has become
	// slow from overload. Default 0.
	MaxWaiting int

	// MaxQueue is the maximum number of requests queued for a comet at a limit. Further ones are answered
	// at once, as after [Limits.QueueTime]. Default 1024.
	MaxQueue int
}

func (l *CometLimits) validate() error {
	var errs invalid.Errors
	for _, n := range []struct {
		setting string
		value   int
	}{
		{"comet-max-conns", l.MaxConns},
		{"comet-max-held", l.MaxHeld},
		{"comet-max-waiting", l.MaxWaiting},
		{"comet-max-queue", l.MaxQueue},
	} {
		if n.value < 0 {
			errs.Addf(n.setting, "%d is negative", n.value)
		}
	}
	return errs.Err()
}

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

// defaultAdmission returns the defaults described with the fields.
func defaultAdmission() Admission {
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
