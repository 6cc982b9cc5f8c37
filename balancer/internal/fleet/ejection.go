package fleet

import (
	"time"

	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"go.uber.org/zap"
)

// This file has all rules by which a failing server is taken out of service. They share one idea: a failure may be the
// fault of the balancer's network, or of something that all servers need, so it counts against a server only if another
// server does better at the same time.
//
//  1. A refused connection marks a server down at once, which ends its sessions.
//  2. Any other failure only makes it suspect: it keeps its sessions, and new ones prefer other servers.
//  3. A suspect server that keeps failing its checks is marked down once a witness passes a later check.
//  4. If no server passes its checks, those that may still work serve as a last resort.
//  5. A server that fails handshakes while another accepts them is avoided: it is suspect whatever its checks say. So is one
//     that gets all the handshakes, as when all users share an address, since only then can the others be compared.
//
// Settings.MaxEjected limits rules 3 and 5, and the failures that clients report under rule 2.
//
// The callers of all functions in this file hold Fleet.mu.

const (
	// witnessTime is how long a witness must have been healthy. After a common outage, it gives the other servers time to
	// pass a check too.
	witnessTime = 3 * time.Second
	// comparisonTime is how long a server may fail handshakes while no other server gets any.
	comparisonTime = 2 * time.Second
	// lastResortLogInterval is how often the log repeats that all servers fail.
	lastResortLogInterval = time.Minute
)

// evidence is what the checks have shown against a server. It is zero while the server passes them.
type evidence struct {
	why         lifecycle.Cause // why it is to be marked down; empty until enough checks have failed
	since       time.Time       // when enough had failed
	latestBegan time.Time       // when the latest failed check began
	askedAt     time.Time       // when the other servers were last checked for this reason
	err         error           // of that check
}

func (c *Comet) awaitsWitness() bool { return c.evidence.why != "" && c.cond.Base == lifecycle.Suspect }

// judgeFailedCheck applies rules 1 and 2 to a check that began at began. e and why are what the server's own checks call
// for, without regard to other servers.
func (f *Fleet) judgeFailedCheck(c *Comet, began time.Time, e lifecycle.Event, why lifecycle.Cause, err error) {
	if c.health.Symptom == healthcheck.Redirect && began.After(c.since) {
		c.provenDead = false // a new process is there, although it may never pass a check
	}
	if e == lifecycle.EventFails && (why.ProvesDeath() || !c.mayHaveSessions()) {
		f.applyEvent(c, e, why, zap.Error(err))
		return
	}
	if !c.IsAlive() {
		return
	}
	asksOthers := c.cond.Base != lifecycle.Suspect
	f.applyEvent(c, lifecycle.EventDoubt, lifecycle.CauseCheck, zap.Error(err))
	// A check may time out in the queue of a server that is working through the logins of a dead server's clients.
	isOnlyBusy := c.health.Symptom == healthcheck.NoResponse && c.handshakes.lastSession.After(began)
	switch {
	case e != lifecycle.EventFails, isOnlyBusy:
		c.evidence = evidence{}
	case c.awaitsWitness(): // none has appeared during a whole check
		c.evidence.latestBegan, c.evidence.err = began, err
		f.noteSuppressedEjection(c, why)
		asksOthers = time.Since(c.evidence.askedAt) >= witnessTime // their own next check may be far off
	default:
		c.evidence, asksOthers = evidence{why: why, since: time.Now(), latestBegan: began, err: err}, true
	}
	if asksOthers {
		c.evidence.askedAt = time.Now()
		f.checkHealthyServersNow()
	}
}

// mayHaveSessions reports whether marking a failing server down could end any session. One that has never passed a check
// may have sessions from before this balancer started, unless it is plainly the wrong server.
func (c *Comet) mayHaveSessions() bool {
	isWrongServer := c.health.Symptom == healthcheck.WrongResponse || c.isUnfit()
	return c.IsAlive() && (c.wasHealthy || !isWrongServer)
}

// isUnfit reports whether the latest check has shown that the server must get no new session, not even as a last resort.
func (c *Comet) isUnfit() bool {
	isHalley := c.Gossips || c.checkedTag != ""
	isCutOff := isHalley && c.health.Symptom == healthcheck.Unavailable
	return isCutOff || c.health.Symptom == healthcheck.Untrusted
}

// checkHealthyServersNow finds out at once whether the others share a failure, or can be witnesses.
func (f *Fleet) checkHealthyServersNow() {
	for _, c := range f.comets {
		if c.cond.Base == lifecycle.Healthy {
			c.checkNow()
		}
	}
}

// judgeByWitness applies rule 3 after a server has passed a check that began at began. A witness must be able to take
// the clients, so a maintenance page or a draining server is none.
func (f *Fleet) judgeByWitness(witness *Comet, began time.Time) {
	healthySince := witness.health.HealthySince()
	isSettled := witness.cond.Base == lifecycle.Healthy && time.Since(healthySince) >= witnessTime
	if !isSettled || !witness.SpeaksBayeux() || !witness.AcceptsSessions() {
		return
	}
	for _, c := range f.comets {
		isWitnessed := c.awaitsWitness() && !began.Before(c.evidence.since) && !healthySince.After(c.evidence.latestBegan)
		if isWitnessed && f.mayEject(c, isDown) {
			f.applyEvent(c, lifecycle.EventFails, c.evidence.why, zap.Error(c.evidence.err))
		}
	}
}

// applyLastResort applies rule 4. Suspect servers are in use anyway. A server that is down returns only if it responds to
// its checks, since clients would wait in vain for a silent one.
func (f *Fleet) applyLastResort() {
	for _, c := range f.comets {
		if c.Is(lifecycle.Unknown) || (c.AcceptsSessions() && !c.awaitsWitness()) {
			return // it passes its checks, or may yet
		}
	}
	inUse := 0
	for _, c := range f.comets {
		if c.Is(lifecycle.Down) && !c.provenDead && !c.cond.Draining && c.standingByChecks() == standingFailsChecks {
			f.applyEvent(c, lifecycle.EventLastResort, lifecycle.CauseLastResort)
		}
		if c.AcceptsSessions() {
			inUse++
		}
	}
	if inUse > 0 && time.Since(f.lastResortLogged) >= lastResortLogInterval {
		f.lastResortLogged = time.Now()
		f.cfg.Log.Error("all servers fail their health checks; keeping their sessions and using them as a last resort", zap.Int("in_use", inUse))
	}
}

// judgeHandshakes applies rule 5 to all servers.
func (f *Fleet) judgeHandshakes() {
	needed := f.cfg.Settings().PassiveFailures
	for _, c := range f.comets {
		if !c.cond.Avoided && !c.handshakes.keepsFailing(needed) {
			continue
		}
		anyDoesBetter, anyWorks, allUntried := false, false, true
		for _, peer := range f.comets {
			if peer != c && peer.AcceptsSessions() && !peer.cond.Avoided && !peer.isMaintenancePage() {
				anyDoesBetter = anyDoesBetter || peer.handshakes.doesBetterThan(&c.handshakes)
				anyWorks = anyWorks || !peer.handshakes.keepsFailing(needed)
				allUntried = allUntried && peer.isUntriedBeside(&c.handshakes)
			}
		}
		othersMayDoBetter := anyDoesBetter || (anyWorks && allUntried)
		switch {
		case c.cond.Avoided && (!anyWorks || needed == 0):
			f.stopAvoiding(c, lifecycle.CauseRetried)
		case c.cond.Avoided && c.trial.isAbandoned():
			c.handshakes.forgiveOneError() // the next one completes the streak again
			f.stopAvoiding(c, lifecycle.CauseRetried)
		case !c.cond.Avoided && othersMayDoBetter && c.IsAlive() && f.mayEject(c, isDownOrAvoided):
			f.beginAvoiding(c)
		}
	}
}

// isUntriedBeside reports whether the server looks well, but has had no chance to do better than one that keeps failing.
func (c *Comet) isUntriedBeside(failing *handshakeHistory) bool {
	if len(failing.streak) == 0 || time.Since(failing.streakSince) < comparisonTime {
		return false
	}
	return len(c.handshakes.streak) == 0 && c.handshakeSentAt.Load() < failing.streak[0].began.UnixNano()
}

// standing orders the suspect servers for new sessions, the best first.
type standing uint32

const (
	standingPassesChecks standing = iota
	standingFailsChecks           // but it responds to them
	standingAvoided
	standingUnresponsive
	standingBarred // it gets no new sessions at all
)

func (c *Comet) standingByChecks() standing {
	switch symptom := c.health.Symptom; {
	case symptom == healthcheck.NoSymptom:
		return standingPassesChecks
	case c.isUnfit(), !c.wasHealthy && symptom != healthcheck.Redirect:
		return standingBarred
	case symptom.LacksResponse():
		return standingUnresponsive
	}
	return standingFailsChecks
}

// publishStanding lets routing, which takes no lock, see the results of these rules.
func (f *Fleet) publishStanding(c *Comet) {
	s := c.standingByChecks()
	if c.cond.Avoided {
		s = max(s, standingAvoided)
	}
	c.isAvoided.Store(c.cond.Avoided)
	if c.standing.Swap(uint32(s)) != uint32(s) && c.Is(lifecycle.Suspect) {
		f.dirty = true // requests may be waiting for a server
	}
}

// maxEjectedOf returns how many of n comets may be ejected at a time.
func (s *Settings) maxEjectedOf(n int) int { return max(1, (n*s.MaxEjected+99)/100) }

// The degrees of being ejected. Each step is limited by the servers that are at least as far out.
func isDown(c *Comet) bool          { return c.Is(lifecycle.Down) }
func isDownOrAvoided(c *Comet) bool { return isDown(c) || c.cond.Avoided }
func isDownOrSuspect(c *Comet) bool { return isDown(c) || c.Is(lifecycle.Suspect) }

// countsForLimit leaves out the servers that drain, are certainly dead, or have never been of use.
func (c *Comet) countsForLimit() bool {
	return !c.cond.Draining && !c.provenDead && (c.wasHealthy || c.AcceptsSessions())
}

// countEjected counts the servers other than c, and those of them that are ejected.
func (f *Fleet) countEjected(c *Comet, isEjected func(*Comet) bool) (others, ejected int) {
	for _, other := range f.comets {
		if other == c || !other.countsForLimit() {
			continue
		}
		others++
		if isEjected(other) {
			ejected++
		}
	}
	return others, ejected
}

// mayEject reports whether Settings.MaxEjected leaves room for c.
func (f *Fleet) mayEject(c *Comet, isEjected func(*Comet) bool) bool {
	others, ejected := f.countEjected(c, isEjected)
	return !c.countsForLimit() || ejected < f.cfg.Settings().maxEjectedOf(others+1)
}

// noteSuppressedEjection counts a failure that has not ejected a server, and logs the first of a series.
func (f *Fleet) noteSuppressedEjection(c *Comet, why lifecycle.Cause) {
	c.counts.CountSpared(why)
	if c.spared.Swap(true) {
		return
	}
	_, ejected := f.countEjected(c, isDownOrAvoided)
	f.cfg.Log.Warn("comet spared: too many fail at once", zap.String("comet", c.Name), zap.String("addr", c.Addr),
		zap.String("reason", string(why)), zap.Int("left_out", ejected))
}
