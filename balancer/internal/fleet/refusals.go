package fleet

import (
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
)

// denialTime is how long a denial stays in effect unless gossip confirms it.
const denialTime = 5 * time.Second

// ReportDenied records that c denied a handshake, because it is leaving or else at its session limit. It gets
// no new sessions for a while.
func (f *Fleet) ReportDenied(c *Comet, leaves bool) {
	c = c.Current()
	f.update(func() {
		c.deniedAt = time.Now()
		if leaves {
			f.setDraining(c, lifecycle.CauseDenied, true)
		} else {
			f.applyEvent(c, lifecycle.EventFull, lifecycle.CauseSessions, zap.Int64("sessions", c.Load.Sessions()))
		}
	})
}

// ReportFull reports that a request found c at a limit. connections is how many c has, for the log.
func (f *Fleet) ReportFull(c *Comet, connections int64) {
	if c.isFull.Load() {
		return
	}
	f.update(func() {
		f.applyEvent(c, lifecycle.EventFull, lifecycle.CauseLimit, zap.Int64("connections", connections))
	})
}

// trackLeaving uses a check's result to track whether a comet that does not gossip is leaving. Such a comet
// keeps its identity across a restart, so the restart must end its drain at once. The caller holds mu.
func (f *Fleet) trackLeaving(c *Comet, began time.Time, result healthcheck.Result, by healthcheck.Kind) {
	switch {
	case result == healthcheck.Leaving:
		c.deniedAt = time.Now()
		f.setDraining(c, lifecycle.CauseDenied, true)
	case result == healthcheck.Refused, result == healthcheck.OK && by != healthcheck.HTTP && began.After(c.deniedAt):
		f.setDraining(c, lifecycle.CauseDenied, false)
	}
}

// reopenIfRecovered reopens a comet to new sessions once its denial has expired or, if it was full, once it has
// room. The caller holds mu.
func (f *Fleet) reopenIfRecovered(c *Comet) {
	if time.Since(c.deniedAt) < denialTime {
		return
	}
	f.setDraining(c, lifecycle.CauseDenied, false)
	if c.cond.Full && c.Resources.HasHeadroom() {
		f.applyEvent(c, lifecycle.EventRoom, lifecycle.CauseRoom)
	}
}
