package fleet

import (
	"slices"
	"time"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
)

// quietTime is how long a comet must have no traffic before its sessions count as gone. CometD forgets a
// session that is silent for 10 s (maxInterval).
const quietTime = 10 * time.Second

// forgetTime is how long a crashed comet is shown as down. That is long enough for an alert to fire. An orchestrator
// replaces the comet under another name, and nothing else would end the alert.
const forgetTime = 15 * time.Minute

// unlisted is the state of a comet that was removed from the list.
type unlisted struct {
	since     time.Time // zero while it is listed
	idleSince time.Time // idle since; zero while it is busy
}

// hasExpired reports whether the comet has been idle for quietTime or unlisted for leaveTime.
func (u *unlisted) hasExpired(now time.Time, busy bool, leaveTime time.Duration) bool {
	switch {
	case u.since.IsZero():
		return false
	case busy:
		u.idleSince = time.Time{}
	case u.idleSince.IsZero():
		u.idleSince = now
	}
	return now.Sub(u.since) >= leaveTime || (!u.idleSince.IsZero() && now.Sub(u.idleSince) >= quietTime)
}

// setListed begins or ends the draining of a comet that is known by the list alone. The
// caller holds mu.
func (f *Fleet) setListed(c *Comet, listed bool) {
	f.setDraining(c, lifecycle.CauseUnlisted, !listed)
	if listed {
		c.unlisted = unlisted{}
	} else if c.unlisted.since.IsZero() {
		c.unlisted.since = time.Now()
	}
	f.removeIfUnlisted(c)
}

// removeIfUnlisted removes an unlisted comet once it is down or drained. The caller holds mu.
func (f *Fleet) removeIfUnlisted(c *Comet) {
	if !slices.Contains(c.drains, lifecycle.CauseUnlisted) {
		return
	}
	if c.KeepsClients() { // its users may be idle for long; the time begins when they are no longer kept
		c.unlisted = unlisted{since: time.Now()}
	}
	if c.IsPaused() {
		return
	}
	if c.Is(lifecycle.Down) || c.unlisted.hasExpired(time.Now(), c.Load.Busy.Load() > 0, f.cfg.Settings().LeaveTime) {
		f.applyEvent(c, lifecycle.EventGone, lifecycle.CauseUnlisted)
	}
}

// forgetCrashed removes a comet that gossip has given up and that has been down for forgetTime. The caller holds mu.
func (f *Fleet) forgetCrashed(c *Comet) {
	if !c.health.GivenUp || !c.Is(lifecycle.Down) || time.Since(c.since) < forgetTime {
		return
	}
	f.applyEvent(c, lifecycle.EventGone, lifecycle.CauseForgotten)
	f.listChanged() // the list may have its address, too
}

// wasForgotten reports whether forgetCrashed has removed this incarnation. The caller holds mu.
func (f *Fleet) wasForgotten(n *gossipNode) bool {
	return slices.ContainsFunc(f.tombstones, func(c *Comet) bool { return c.why == lifecycle.CauseForgotten && c.key() == n.key() })
}
