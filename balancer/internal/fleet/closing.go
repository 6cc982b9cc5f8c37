package fleet

import (
	"time"

	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
)

// A server that stops in order often closes its listener, and goes on serving its open requests. If it shares its sessions, it
// would empty their queues into polls that the balancer has abandoned, and the sessions would go on without those messages.
// So such a server is closing for a while after it has gone down, and keeps its held polls.

// MaxClosing is how long a server counts as closing. One that has frozen since it closed its listener looks the same, and its
// clients hear nothing for this long.
const MaxClosing = 30 * time.Second

// ClosingEnd returns when the server ceases to count as closing. It is not ok unless the server is closing now.
func (c *Comet) ClosingEnd() (end time.Time, ok bool) {
	until := c.closingUntil.Load()
	if until == nil || !c.Is(lifecycle.Down) {
		return end, false
	}
	return *until, time.Now().Before(*until)
}

// decideClosing is called just before a server's state becomes Down or Gone. The caller holds mu.
func (f *Fleet) decideClosing(c *Comet, why lifecycle.Cause) {
	sharesSessions := f.cfg.Settings().SharedSessions && !c.Gossips
	if sharesSessions && c.IsAlive() && why == lifecycle.CauseRefused {
		c.closingUntil.Store(new(time.Now().Add(MaxClosing)))
	} else {
		c.closingUntil.Store(nil)
	}
}

// trackClosing ends a server's closing if a check fails in another way than by a refusal. The caller holds mu.
func (f *Fleet) trackClosing(c *Comet, r *checkReport) {
	_, isClosing := c.ClosingEnd()
	isOutdated := r.began.Before(c.since) // closing the listener may have broken this check
	if isClosing && r.result == healthcheck.Failed && !isOutdated {
		c.closingUntil.Store(nil)
		f.downs = append(f.downs, c)
	}
}
