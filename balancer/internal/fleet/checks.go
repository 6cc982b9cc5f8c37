package fleet

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/internal/web/sticky"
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
		if result == healthcheck.Failed && c.IsAlive() {
			c.cancelCheckNow() // a server gets the whole pause to recover before its next failure counts
		}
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
		// Doing this only once per check limits how fast a comet can flap between full and open.
		f.reopenIfRecovered(c)
		if !c.checked {
			c.checked, f.dirty = true, true
		}
		f.reviewHandshakes(c)
		// A success that began before the comet was in doubt does not lift the doubt.
		isOutdated := (c.Is(lifecycle.Down) || c.Is(lifecycle.Suspect)) && began.Before(c.since)
		if result == healthcheck.OK {
			c.evidence = evidence{}
		}
		if result != healthcheck.OK || !isOutdated {
			f.judgeCheck(c, began, result, err)
		}
		f.trackPause(c, began)
		c.Load.browsers.decay()
		f.publishStanding(c)
		f.applyLastResort()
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

// judgeCheck changes the states that the result of a check calls for. The caller holds mu.
func (f *Fleet) judgeCheck(c *Comet, began time.Time, result healthcheck.Result, err error) {
	s := f.cfg.Settings()
	switch e, why, happens := c.health.Judge(c.cond.Base, result, s.Fall, s.Rise, time.Now()); {
	case !happens:
	case result == healthcheck.OK:
		c.wasHealthy = true
		f.applyEvent(c, e, why)
		f.judgeByWitness(c, began)
	default:
		f.judgeFailedCheck(c, began, e, why, err)
	}
}

// jitter moves d by up to a tenth, so that several balancers, and the checks of
// several comets, do not fall into step.
func jitter(d time.Duration) time.Duration {
	return time.Duration(float64(d) * (0.9 + 0.2*rand.Float64()))
}
