package fleet

import (
	"time"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// LoadSharingComets returns the comets among which the load should be even: the healthy ones that get new sessions, and those
// that would if they were not full.
func (s *Snapshot) LoadSharingComets() (sharers []*Comet) {
	lowest := ^uint32(0)
	for _, c := range s.Comets {
		switch tier := c.tier.Load(); {
		case c.Weight() == 0, !c.Is(lifecycle.Healthy) && !c.Is(lifecycle.Full), tier > lowest:
		case tier < lowest:
			lowest, sharers = tier, []*Comet{c}
		default:
			sharers = append(sharers, c)
		}
	}
	return sharers
}

// DownAt returns when the comet last went down, in Unix nanoseconds, or 0 if it never has.
func (c *Comet) DownAt() int64 { return c.downAt.Load() }

// FullWithin reports whether the comet was found at a limit within the last d, and has not gone down since.
func (c *Comet) FullWithin(d time.Duration) bool {
	at := c.fullAt.Load()
	return at > c.DownAt() && time.Since(time.Unix(0, at)) < d
}

// SlowStartQuota returns how many of n clients c may have taken by now, given its slow start.
func (f *Fleet) SlowStartQuota(c *Comet, n int) int {
	o := f.currentRouteOptions()
	return n * c.slowStartShare(&o) / fullRamp
}

// BrowserID returns the part of a cookie that identifies its browser on any comet. It is empty if requests are not routed
// by that cookie.
func (f *Fleet) BrowserID(cookie string) string {
	if _, random, ok := sticky.SplitCookie(cookie); ok && f.cfg.Settings().Keys.Cookie {
		return random
	}
	return ""
}

// PlacesByLoad reports whether a client without a cookie may begin a session on any comet, and find it again.
func (f *Fleet) PlacesByLoad() bool {
	o := f.currentRouteOptions()
	return canFindSession(f.Snapshot(), &o)
}

// Steer redirects the decision of [Fleet.Route] for a new session to another comet, and the cookie with it.
func (f *Fleet) Steer(r *RoutingKeys, d Decision, to *Comet) Decision {
	if d.Comet == to {
		return d
	}
	d.Comet.Load.placed.Add(-1)
	to.Load.placed.Add(1)
	if d.SetCookie == "" && f.BrowserID(r.Cookie) != "" {
		d.SetCookie = r.Cookie
	}
	d = d.withComet(to)
	if d.Reason != ReasonPlacedLoad {
		d.Reason = ReasonRehomed
		if r.Handshake {
			d.Reason = ReasonRepinned
		}
	}
	return d
}
