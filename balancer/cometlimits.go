package balancer

import (
	"github.com/halleycomet/halley/internal/invalid"
)

// CometLimits limit this balancer's concurrent use of each comet. While a comet is at a limit, requests of its sessions
// queue and new sessions go to other comets. 0 disables a limit, except that a MaxQueue of 0 means that no request is
// queued.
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
