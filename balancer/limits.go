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

	// Redial is how long to retry dials that time out before a comet counts as unreachable. There is always at
	// least one retry, because giving up on a comet ends its sessions, while a short interruption does not. A
	// refused dial is final. Default 1 s.
	Redial time.Duration

	// ConnectTimeout is how long a comet may hold a /meta/connect. Keep it above the comets' timeout (at most 30 s by
	// default for CometD and Halley) plus network delays. It also limits pauses within a streamed answer. While the
	// request body is being streamed too, it expires only if both directions pause for that long. Default 2 min.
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

// DefaultLimits returns the defaults described with the fields.
func DefaultLimits() Limits {
	return Limits{
		MaxBody:         1 << 20,
		ReadTimeout:     10 * time.Second,
		WriteTimeout:    30 * time.Second,
		IdleTimeout:     90 * time.Second,
		DialTimeout:     time.Second,
		Redial:          time.Second,
		ConnectTimeout:  2 * time.Minute,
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
