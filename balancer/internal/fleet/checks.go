package fleet

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/internal/web/sticky"
	"go.uber.org/zap"
)

// runChecks checks a comet until ctx ends: at once, then at intervals, or when woken.
func (f *Fleet) runChecks(ctx context.Context, c *Comet) {
	for {
		began := time.Now()
		result, tag, err := f.cfg.Check(ctx, c)
		if ctx.Err() != nil {
			return
		}
		c.counts.CountCheck(result)
		c.Load.decayPlacedSessions()
		pause := f.applyCheck(c, began, result, tag, err)
		timer := time.NewTimer(jitter(pause))
		select {
		case <-timer.C:
		case <-c.wake:
			timer.Stop()
		case <-ctx.Done():
			timer.Stop()
			return
		}
	}
}

// applyCheck applies the result of a check and returns the pause before the next one.
func (f *Fleet) applyCheck(c *Comet, began time.Time, result healthcheck.Result, tag sticky.Tag, err error) (pause time.Duration) {
	s := f.cfg.Settings()
	pause = s.CheckInterval
	c.noteTag(tag)
	f.update(func() {
		if !c.Gossips {
			f.trackLeaving(c, began, result, s.Check)
			if tag != "" && tag != c.checkedTag {
				c.checkedTag, f.dirty = tag, true
			}
		}
		if result == healthcheck.Leaving {
			result = healthcheck.OK
		}
		c.health.SetFailure(result, err)
		if result == healthcheck.OK {
			c.Backend.NoteReached(began)
		}
		// Doing this only once per check limits how fast a comet can flap between full and open.
		f.reopenIfRecovered(c)
		if !c.checked {
			c.checked, f.dirty = true, true
		}
		// A success that began before the comet was in doubt proves nothing.
		if result == healthcheck.OK && (c.Is(lifecycle.Down) || c.Is(lifecycle.Suspect)) && began.Before(c.since) {
			pause = s.RecheckInterval
			return
		}
		e, why, happens := c.health.Judge(c.cond.Base, result, s.Fall, s.Rise, time.Now())
		if happens {
			e, happens = f.applyEjectionLimit(c, e, why)
		}
		if happens {
			f.applyEvent(c, e, why, zap.Error(err))
		}
		if result == healthcheck.OK && c.cond.Base == lifecycle.Healthy {
			c.spared.Store(false)
		}
		f.removeIfUnlisted(c)
		f.forgetCrashed(c)
		// There is no hurry to recheck a comet that gossip has given up: it can only return as a new
		// incarnation, which gossip will announce.
		doubted := c.cond.Base == lifecycle.Down || c.cond.Base == lifecycle.Suspect
		if (result != healthcheck.OK || doubted) && !(c.Is(lifecycle.Down) && c.health.GivenUp) {
			pause = s.RecheckInterval
		}
	})
	c.Backend.AdmitWaiting() // the limits may have changed
	return pause
}

// jitter moves d by up to a tenth, so that several balancers, and the checks of
// several comets, do not fall into step.
func jitter(d time.Duration) time.Duration {
	return time.Duration(float64(d) * (0.9 + 0.2*rand.Float64()))
}
