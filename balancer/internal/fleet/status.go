package fleet

import (
	"slices"
	"time"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// Status is what the fleet knows of one comet at a moment.
type Status struct {
	*Comet
	// Label is its display name in the list, if any.
	Label string
	// Since is when it came into its state, and Reason why.
	Since  time.Time
	Reason lifecycle.Cause
	// Drains lists the reasons for draining it, if any.
	Drains []lifecycle.Cause
	// CheckError is what was wrong with the last check; empty: nothing.
	CheckError string
	// Spared says that it is not marked down only because no other server does better, or because of MaxEjected.
	Spared bool
	// Finding says in sentences what its assessment adds to Reason, if anything.
	Finding string
	// FailsClients says that it keeps failing new sessions, although it is not avoided.
	FailsClients bool
	// FailsAppRequests says that visitors get errors, although it passes its checks.
	FailsAppRequests bool
	// Handshakes are the results of its recent handshakes, and HandshakeLatency is their median duration.
	Handshakes       HandshakeCounts
	HandshakeLatency time.Duration
	// DeniesTooMany says that it denies far more of them than the other servers do.
	DeniesTooMany bool
	// DeadName is the entry of the list under which DNS returns it, if all addresses of that name are dead.
	DeadName string
	// Gossip is what it has last said in the gossip; zero if it does not gossip.
	Gossip cluster.Node
}

// Status lists the comets that are not gone, by name.
func (f *Fleet) Status() []Status {
	said := make(map[string]cluster.Node)
	if f.cfg.Members != nil {
		for _, n := range f.cfg.Members.View().Nodes {
			said[cometKey(n.Name, sticky.Tag(n.Tag))] = n
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	all := make([]Status, 0, len(f.comets))
	for _, c := range f.sortedComets() {
		all = append(all, Status{
			Comet: c, Label: c.label, Since: c.since, Reason: c.currentCause(), Drains: slices.Clone(c.drains), CheckError: c.health.Failure,
			Gossip: said[c.key()], Spared: c.spared.Load() && c.awaitsWitness(),
			Finding: c.finding(f.Snapshot()), FailsClients: f.judgeStreak(c).isCredible && !c.cond.Avoided,
			FailsAppRequests: c.assessment().failsAppRequests && !c.FailsChecks() && !c.isMaintenancePage(),
			Handshakes:       c.handshakes.counts, HandshakeLatency: c.handshakes.medianLatency(), DeniesTooMany: c.deniesTooMany,
		})
		if f.isDeadName[c.dnsName] {
			all[len(all)-1].DeadName = c.dnsName
		}
	}
	return all
}

// currentCause is why the comet is in its state now. A comet can stay suspect for one reason after another. The caller
// holds Fleet.mu.
func (c *Comet) currentCause() lifecycle.Cause {
	switch {
	case !c.Is(lifecycle.Suspect), c.why == lifecycle.CauseLastResort:
	case c.awaitsWitness():
		return c.evidence.why
	case c.cond.Avoided:
		return c.trial.cause()
	}
	return c.why
}

var findings = map[grade]string{
	gradeServing:  "It still seems to serve users.",
	gradeUnproven: "No user has lately shown whether it works.",
	gradeErrors:   "Its users get errors.",
	gradeSilent:   "It does not respond.",
	gradeNoBayeux: "It has not replied in Bayeux, so it counts as a maintenance page.",
}

// finding puts the assessment into words. The caller holds Fleet.mu.
func (c *Comet) finding(s *Snapshot) string {
	a := c.assessment()
	switch {
	case c.Is(lifecycle.Down) && c.hasApplication() && s.isBestForItsUsers(c):
		return "It still gets application requests, because no other server does them better."
	case a.failsAppRequests && a.grades[workSession].works():
		return "Its application requests get errors, but its Bayeux endpoint replies."
	case a.isAvoided && !a.failsChecks: // the reason says it all
		return ""
	case a.grades[workSession] == gradeUnproven && c.traffic[KindAppRequest].isServed():
		return "It serves application requests, but no user has lately shown whether its Bayeux endpoint works."
	}
	return findings[a.grades[workSession]]
}
