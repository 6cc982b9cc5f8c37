package fleet

import (
	"time"

	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
)

// MaxPause is how long a server that does not respond is taken to be only paused, as by a long garbage collection. Its
// Bayeux clients move as soon as it is down, since a session is cheap. A login or an order is not, so application
// requests wait this long.
const MaxPause = 20 * time.Second

// PauseEnd returns when the server will have been unresponsive for MaxPause. It is not ok if the latest check got a
// response, or was refused.
func (c *Comet) PauseEnd() (end time.Time, ok bool) {
	since := c.silentSince.Load()
	if since == nil {
		return end, false
	}
	return since.Add(MaxPause), true
}

// LeaveGrace is how long a comet may take for its last replies after it has left the gossip.
const LeaveGrace = 2 * time.Second

// HasJustLeft reports whether the comet is within its LeaveGrace.
func (c *Comet) HasJustLeft() bool {
	at := c.leftAt.Load()
	return at != nil && time.Since(*at) < LeaveGrace
}

// IsPaused reports whether the server is down, but may yet return with its logins.
func (c *Comet) IsPaused() bool {
	end, isSilent := c.PauseEnd()
	return isSilent && c.Is(lifecycle.Down) && c.wasUpBeforeSilence.Load() && time.Now().Before(end)
}

// HasOutlastedPause reports whether the server has been unresponsive for MaxPause or longer.
func (c *Comet) HasOutlastedPause() bool {
	end, isSilent := c.PauseEnd()
	return isSilent && !time.Now().Before(end)
}

// IsLost reports whether nothing at all has come from the server for MaxPause, so that it will finish no request.
func (c *Comet) IsLost() bool {
	return c.HasOutlastedPause() && time.Since(time.Unix(0, c.heardAt.Load())) >= MaxPause
}

// NoteResponse records that the server has sent something to a client: it is not silent, even if its checks time out. Once it
// is down, this no longer prolongs its pause, for which its users are waiting.
func (c *Comet) NoteResponse() {
	if since := c.silentSince.Load(); since != nil {
		now := time.Now()
		c.heardAt.Store(now.UnixNano())
		if c.IsAlive() {
			c.silentSince.CompareAndSwap(since, &now)
		}
	}
}

// trackPause follows a check that began at began. A pause lasts until the server is back in service, which may take
// several checks, or fails in another way. The caller holds mu.
func (f *Fleet) trackPause(c *Comet, began time.Time) {
	_, wasSilent := c.PauseEnd()
	isReturning := c.health.Symptom == healthcheck.NoSymptom && c.Is(lifecycle.Down)
	isSilent := c.health.Symptom == healthcheck.NoResponse && c.health.Endpoint == healthcheck.NoResponse
	switch {
	case isReturning:
		return
	case isSilent && !wasSilent:
		c.wasUpBeforeSilence.Store(!c.Is(lifecycle.Down))
		c.silentSince.Store(&began)
	case !isSilent && wasSilent:
		c.silentSince.Store(nil)
		f.dirty = true // requests may be waiting for it
	}
	isLost := c.IsLost()
	if isLost && !c.reportedLost {
		f.downs = append(f.downs, c)
	}
	c.reportedLost = isLost
}
