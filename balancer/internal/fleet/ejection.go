package fleet

import (
	"slices"
	"time"

	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/internal/logmsg"
	"go.uber.org/zap"
)

// This file has the rules by which a failing server is taken out of service. They share one idea: a failure may be the
// fault of the balancer's network, of something that all servers need, or of a client, so it counts against a server only if
// another server does better at the same time. What "better" means is in assessment.go.
//
//  1. A refused connection marks a server down at once, which ends its sessions. So does a stranger at its address (identity.go).
//  2. Any other failure only makes it suspect: it keeps its sessions, and new ones prefer other servers.
//  3. A suspect server that keeps failing its checks is marked down once there is a witness (witness.go). Even if it is not, it
//     loses some of its users once it is outdone (outdone.go).
//  4. If no server that passes its checks lets users in, the best of those that are down return as a last resort.
//  5. A server that fails new sessions while another accepts them is avoided: it is suspect whatever its checks say. So is one
//     that gets all of them, since only then can the others be compared.
//
// Settings.MaxEjected limits rules 3 and 5, and the failures that clients report under rule 2.
//
// The callers of all functions in this file hold Fleet.mu.

const (
	// comparisonTime is how long a server may fail handshakes while no other server gets any.
	comparisonTime = 2 * time.Second
	// lastResortLogInterval is how often the log repeats that all servers fail.
	lastResortLogInterval = time.Minute
)

// evidence is what the checks have shown against a server. It is zero while the server passes them.
type evidence struct {
	why     lifecycle.Cause // why it is to be marked down; empty until enough checks have failed
	since   time.Time       // when enough had failed
	askedAt time.Time       // when the other servers were last checked for this reason
	err     error           // of the latest failed check
}

func (c *Comet) awaitsWitness() bool { return c.evidence.why != "" && c.cond.Base == lifecycle.Suspect }

// judgeFailedCheck applies rules 1 and 2. e and why are what the server's own checks call for.
func (f *Fleet) judgeFailedCheck(c *Comet, r *checkReport, e lifecycle.Event, why lifecycle.Cause) {
	if e == lifecycle.EventFails && (why.ProvesDeath() || c.isPlainlyWrong()) {
		f.applyEvent(c, e, why, zap.Error(r.err))
		return
	}
	if !c.IsAlive() {
		return
	}
	asksOthers := c.cond.Base != lifecycle.Suspect
	f.applyEvent(c, lifecycle.EventDoubt, lifecycle.CauseCheck, zap.Error(r.err))
	// A check may time out in the queue of a server that is working through the logins of a dead server's clients.
	isOnlyBusy := c.health.Symptom == healthcheck.NoResponse && c.handshakes.lastSession.After(r.began)
	switch {
	case e != lifecycle.EventFails, isOnlyBusy:
		c.evidence = evidence{}
	case c.awaitsWitness():
		c.evidence.err = r.err
		if time.Since(c.runs.checks.since) >= evidenceTime+comparisonTime { // a witness has had time enough to appear
			f.noteSuppressedEjection(c, why)
		}
		asksOthers = time.Since(c.evidence.askedAt) >= witnessTime // their own next check may be far off
	default:
		c.evidence = evidence{why: why, since: time.Now(), err: r.err}
		asksOthers = true
	}
	if asksOthers {
		c.evidence.askedAt = time.Now()
		f.checkHealthyServersNow()
	}
}

// isPlainlyWrong reports whether the first check of a server shows that it cannot have sessions from before this balancer
// started, so that marking it down needs no witness.
func (c *Comet) isPlainlyWrong() bool {
	return c.cond.Base == lifecycle.Unknown && (c.health.Endpoint == healthcheck.WrongResponse || c.isUnfit())
}

// checkHealthyServersNow finds out at once whether the others share a failure, or can be witnesses.
func (f *Fleet) checkHealthyServersNow() {
	for _, c := range f.comets {
		if c.cond.Base == lifecycle.Healthy {
			c.checkNow()
		}
	}
}

// applyLastResort applies rule 4. A server that is down returns only if it is as good as any that is in service, so no witness
// can mark it down again at once.
func (f *Fleet) applyLastResort() {
	best := gradeBarred
	for c := range f.troubled {
		if a := c.assessment(); a.failsChecks || a.isAvoided {
			best = min(best, a.grades[workSession], a.ifUp)
		}
	}
	if best == gradeBarred {
		return
	}
	anyPasses := false
	for _, c := range f.comets {
		a := c.assessment()
		mayYetPass := a.failsChecks && c.GetsSessions() && !c.awaitsWitness() && !c.recovering
		isUnchecked := c.Is(lifecycle.Unknown) && c.health.Endpoint != healthcheck.Unavailable // Otherwise it is starting.
		if isUnchecked || mayYetPass || (a.letsUsersIn && !a.failsChecks) {
			return
		}
		anyPasses = anyPasses || (c.GetsSessions() && !a.failsChecks)
	}
	inUse := 0
	for _, c := range f.comets {
		if c.assessment().ifUp == best {
			f.applyEvent(c, lifecycle.EventLastResort, lifecycle.CauseLastResort)
		}
		if c.GetsSessions() {
			inUse++
		}
	}
	if !anyPasses && time.Since(f.lastResortLogged) >= lastResortLogInterval {
		f.lastResortLogged = time.Now()
		f.cfg.Log.Error("all servers fail their health checks; keeping their sessions and using them as a last resort", zap.Int("in_use", inUse))
	}
}

// judgeHandshakes applies rule 5 to all servers.
func (f *Fleet) judgeHandshakes() {
	needed := f.cfg.Settings().PassiveFailures
	for _, c := range f.comets {
		failures := c.handshakes.fullStreak(needed)
		if !c.cond.Avoided && failures == nil {
			continue
		}
		peers := f.peersOf(c)
		allFail := len(peers) > 0 && !slices.ContainsFunc(peers, func(peer *Comet) bool { return peer.handshakes.fullStreak(needed) == nil })
		switch {
		case !c.cond.Avoided:
			if !allFail && c.IsAlive() && c.hasBetterPeers(peers, failures) && f.mayEject(c, isDownOrAvoided) {
				f.beginAvoiding(c, failures)
			}
		case c.handshakes.hasSucceededSince(c.trial.changedAt, c.trial.awaitsConnect):
			f.stopAvoiding(c, lifecycle.CauseHandshakesRecovered)
		case allFail, needed == 0:
			f.stopAvoiding(c, lifecycle.CauseRetried)
		case c.trial.isAbandoned():
			c.handshakes.forgivenAt = time.Now() // the next failure completes the streak again
			f.stopAvoiding(c, lifecycle.CauseRetried)
		}
	}
}

// peersOf returns the servers that would get the new sessions of c, unless they fail them too.
func (f *Fleet) peersOf(c *Comet) (peers []*Comet) {
	for _, peer := range f.comets {
		isReachable := peer.assessment().grades[workSession] < gradeSilent
		if peer != c && isReachable && !peer.cond.Avoided {
			peers = append(peers, peer)
		}
	}
	return peers
}

// hasBetterPeers reports whether new sessions may fare better at the peers than at c, which has these failures. If those come from
// one address, a peer must have accepted that very address. Routing sends it there to find out.
func (c *Comet) hasBetterPeers(peers []*Comet, failures *streak) bool {
	address, isOfOneAddress := failures.loneAddress()
	noneHasFailed := len(peers) > 0 && !isOfOneAddress && time.Since(failures.since) >= comparisonTime
	for _, peer := range peers {
		h := &peer.handshakes
		workedMeanwhile := h.lastError.Before(failures.first().began) && h.lastAccepted.After(failures.last().began)
		if isOfOneAddress {
			workedMeanwhile = h.hasAccepted(address, failures.last().began, failures.ofConnects)
		}
		// Servers that all fail often have streaks by chance.
		failsFarLess := 2*h.counts.errorPercent() <= c.handshakes.counts.errorPercent()
		if workedMeanwhile && failsFarLess {
			return true
		}
		// A peer that gets no handshakes cannot show that it does better. It must have accepted any that it got last.
		lastSent := time.Unix(0, peer.handshakeSentAt.Load())
		isUntried := lastSent.Before(failures.first().began)
		hasKeptUp := h.lastError.Before(failures.first().began) && !lastSent.After(h.lastAccepted) && failsFarLess
		noneHasFailed = noneHasFailed && len(h.streak.failures) == 0 && (isUntried || hasKeptUp)
	}
	return noneHasFailed
}

// maxEjectedOf returns how many of n comets may be ejected at a time.
func (s *Settings) maxEjectedOf(n int) int { return max(1, (n*s.MaxEjected+99)/100) }

// The degrees of being ejected. Each step is limited by the servers that are at least as far out.
func isDown(c *Comet) bool          { return c.Is(lifecycle.Down) }
func isDownOrAvoided(c *Comet) bool { return isDown(c) || c.cond.Avoided }
func isDownOrSuspect(c *Comet) bool { return isDown(c) || c.Is(lifecycle.Suspect) }

// countsForLimit leaves out the servers that drain, are dead, or have never been of use.
func (c *Comet) countsForLimit() bool {
	isDead := c.provenDead || c.identity.isUnidentified || c.hasFailedEverybodyFor(MaxPause)
	hasBeenOfUse := c.wasHealthy || c.assessment().grades[workSession].works()
	return !c.cond.Draining && !isDead && hasBeenOfUse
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
	f.cfg.Log.Warn(logmsg.CometSpared, zap.String("comet", c.Name), zap.String("addr", c.Addr),
		zap.String("reason", string(why)), zap.Int("left_out", ejected))
}
