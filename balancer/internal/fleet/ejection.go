package fleet

import (
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"go.uber.org/zap"
)

// maxEjectedOf returns how many of n comets may be ejected at a time.
func (s *Settings) maxEjectedOf(n int) int { return max(1, (n*s.MaxEjected+99)/100) }

// ejectionCounts counts all comets but one, and how many of them are ejected on inconclusive evidence. It
// excludes comets that are draining, were never healthy, or are certainly dead.
type ejectionCounts struct {
	comets, down, doubted int
}

func (f *Fleet) countEjected(but *Comet) (s ejectionCounts) {
	for _, c := range f.comets {
		if c == but || c.cond.Draining {
			continue
		}
		switch c.cond.Base {
		case lifecycle.Healthy:
		case lifecycle.Suspect:
			s.doubted++
		case lifecycle.Down:
			if c.provenDead {
				continue
			}
			s.down++
			s.doubted++
		default:
			continue
		}
		s.comets++
	}
	return s
}

// applyEjectionLimit applies MaxEjected to an event that would eject a comet. The event is unchanged if the
// failure is certain or the limit is not reached. Otherwise a comet that would go down only becomes
// suspect, and one that failed requests would make suspect stays healthy. The caller holds mu.
func (f *Fleet) applyEjectionLimit(c *Comet, e lifecycle.Event, why lifecycle.Cause) (tempered lifecycle.Event, happens bool) {
	wasWell := c.cond.Base == lifecycle.Healthy || c.cond.Base == lifecycle.Suspect
	if !wasWell || c.cond.Draining || why.ProvesDeath() {
		return e, true
	}
	s := f.countEjected(c)
	most := f.cfg.Settings().maxEjectedOf(s.comets + 1)
	switch {
	case e == lifecycle.EventFails && s.down >= most:
		f.noteSuppressedEjection(c, why, s.down)
		return lifecycle.EventDoubt, true
	case e == lifecycle.EventDoubt && why == lifecycle.CausePassive && c.cond.Base == lifecycle.Healthy && s.doubted >= most:
		f.noteSuppressedEjection(c, why, s.doubted)
		return e, false
	}
	return e, true
}

// noteSuppressedEjection counts a suppressed ejection, and logs the first of a series.
func (f *Fleet) noteSuppressedEjection(c *Comet, why lifecycle.Cause, out int) {
	c.counts.CountSpared(why)
	if c.spared.Swap(true) {
		return
	}
	f.cfg.Log.Warn("comet spared: too many fail at once", zap.String("comet", c.Name), zap.String("addr", c.Addr),
		zap.String("reason", string(why)), zap.Int("left_out", out))
}
