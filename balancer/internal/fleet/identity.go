package fleet

import (
	"time"

	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"go.uber.org/zap"
)

// The address of a comet that has died may be given to any other program, which must not get the users' requests and tokens.
// So once a comet that was found by gossip is down, or gossip has given it up, a response at its address counts only with
// the comet's own tag, or if gossip vouches for the comet. A comet that restarts is a new one, which gossip announces.
//
// An address that the operator has listed is trusted, whatever process has it.

// vouchTime is how long gossip must go on listing a comet while its address responds without a tag. Gossip gives a dead
// process up several times as fast.
const vouchTime = 10 * time.Second

// MustProveIdentity reports whether a check has to find out the tag of the process at the comet's address.
func (c *Comet) MustProveIdentity() bool { return c.mustProveIdentity.Load() }

// updateIdentityDemand is called when the comet's state, the gossip or the list has changed. The caller holds Fleet.mu.
func (c *Comet) updateIdentityDemand() {
	mayBeDead := c.cond.Base == lifecycle.Down || c.health.GivenUp
	c.mustProveIdentity.Store(c.Gossips && !c.isListed && mayBeDead)
}

// isFromStranger reports whether a check's response may have come from another process than the comet. The caller holds Fleet.mu.
func (c *Comet) isFromStranger(r *checkReport) bool {
	if c.health.GivenUp || !r.gotResponse() || !c.MustProveIdentity() {
		c.respondingSince = time.Time{}
	} else if c.respondingSince.IsZero() {
		c.respondingSince = r.began
	}
	switch {
	case !c.Gossips, c.isListed, !r.gotResponse():
		return false
	case r.tag != "":
		return r.tag != c.Tag
	case !c.MustProveIdentity():
		return false
	case c.IsAlive(): // only gossip has lost it, and its login filter has always hidden the tag
		return !c.hasLoginFilter.Load()
	}
	isVouchedFor := !c.respondingSince.IsZero() && time.Since(c.respondingSince) >= vouchTime
	return !isVouchedFor
}

// rejectStranger marks the comet down without a witness, since no request may go to its address. The caller holds mu.
func (f *Fleet) rejectStranger(c *Comet, r *checkReport) {
	switch {
	case c.IsAlive():
		f.applyEvent(c, lifecycle.EventFails, lifecycle.CauseUnidentified, zap.Error(r.err))
	case r.result == healthcheck.OK && c.why != lifecycle.CauseUnidentified:
		c.why = lifecycle.CauseUnidentified
		f.cfg.Log.Warn("what responds at the address of a comet that is down has not shown its tag, and gets no requests",
			zap.String("comet", c.Name), zap.String("addr", c.Addr))
	}
}
