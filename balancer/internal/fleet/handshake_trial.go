package fleet

import (
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
)

// Checks cannot show that an avoided server works again, because they have no login. So now and then it gets one real
// handshake, a trial, and it returns to service as soon as one succeeds. Only an error postpones the next trial: a denial
// may be the client's own fault.

const (
	// The pause between trials doubles from minTrialPause to maxTrialPause.
	minTrialPause = 5 * time.Second
	maxTrialPause = time.Minute
)

// trialSchedule says when an avoided server gets its next trial. Fleet.mu guards it.
type trialSchedule struct {
	changedAt time.Time // when the server was last avoided, or returned
	last      time.Time // of the latest trial that has failed, or changedAt before the first
	pause     time.Duration

	claimedAt     time.Time // of the trial that is under way; zero if none is
	awaitsConnect bool      // the server has failed first connects, so an accepted handshake is not enough
}

func (t *trialSchedule) isDue() bool { return time.Since(t.last) >= t.pause && !t.isUnderWay() }

// isUnderWay has a time limit, because a trial whose client leaves gets no result.
func (t *trialSchedule) isUnderWay() bool {
	return time.Since(t.claimedAt) < handshakeTimeout+firstConnectTime
}

// noteResult ends the trial that is under way, if this is its result.
func (t *trialSchedule) noteResult(p *pastHandshake) {
	if t.claimedAt.IsZero() || p.began.Before(t.claimedAt) || p.result == HandshakeAccepted {
		return
	}
	t.claimedAt = time.Time{}
	if p.isError() {
		t.backOff()
	}
}

// isAbandoned reports whether no suitable client has come for a trial, as when all browsers are bound by their first
// page. The server then returns untried, or it would stay out for ever.
func (t *trialSchedule) isAbandoned() bool {
	return time.Since(t.last) >= maxTrialPause+minTrialPause && !t.isUnderWay()
}

func (t *trialSchedule) backOff() {
	t.last, t.pause = time.Now(), min(max(2*t.pause, minTrialPause), maxTrialPause)
}

// beginAvoiding keeps new sessions away from c. The caller holds mu.
func (f *Fleet) beginAvoiding(c *Comet, failures *streak) {
	if isRelapse := time.Since(c.trial.changedAt) < maxTrialPause; !isRelapse {
		c.trial.pause = 0
	}
	c.trial.changedAt = time.Now()
	c.trial.backOff()
	c.trial.claimedAt = time.Time{}
	c.trial.awaitsConnect = failures.ofConnects
	f.applyEvent(c, lifecycle.EventAvoid, c.trial.cause(), zap.String("last", string(failures.last().result)))
}

// cause is why the server is avoided.
func (t *trialSchedule) cause() lifecycle.Cause {
	if t.awaitsConnect {
		return lifecycle.CauseConnectsFailing
	}
	return lifecycle.CauseHandshakesFailing
}

// stopAvoiding returns c to service. The caller holds mu.
func (f *Fleet) stopAvoiding(c *Comet, why lifecycle.Cause) {
	c.trial.changedAt = time.Now()
	f.applyEvent(c, lifecycle.EventStopAvoiding, why)
}

// steerToTrial sends a new session to an avoided server if that is due for a trial.
func (f *Fleet) steerToTrial(r *RoutingKeys, d Decision, s *Snapshot) Decision {
	for _, c := range s.Comets {
		if c.IsAvoided() && f.suitsTrial(r, d, c) && f.claimTrial(c, r, d.Comet) {
			d = f.Steer(r, d, c)
			d.Affinity, d.IsTrial = "", true
			break
		}
	}
	return d
}

// suitsTrial reports whether the session could have been placed at c, so that its client will find it there.
func (f *Fleet) suitsTrial(r *RoutingKeys, d Decision, c *Comet) bool {
	isOtherwiseWell := c.GetsSessions() && !c.IsUnresponsive() && c.tier.Load() <= d.Comet.tier.Load()
	isNewBrowser := r.Cookie == "" && r.Affinity == "" && r.Route == "" && r.ClientID == ""
	switch mayHaveLogin := r.HasCookies && c.hasApplication() && !c.Gossips; {
	case !isOtherwiseWell, !isNewBrowser, r.Rehandshake:
		return false
	case d.Reason == ReasonPlacedLoad && !mayHaveLogin:
		return true
	}
	return f.CometBeforeDrain(r.IP, func(other *Comet) bool { return other == c }) == c
}

// claimTrial gives no trial to a client that has just failed at its usual server too.
func (f *Fleet) claimTrial(c *Comet, r *RoutingKeys, usual *Comet) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !c.trial.isDue() || (usual != c && usual.handshakes.hasJustFailed(f.AddressKey(r.IP))) {
		return false
	}
	c.trial.claimedAt = time.Now()
	return true
}
