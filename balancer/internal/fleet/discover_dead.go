package fleet

import (
	"go.uber.org/zap"

	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
)

// An orchestrator can replace all servers within seconds, while a DNS cache goes on returning the old addresses. The balancer
// then knows only dead servers although the new ones are well, which nothing else in its status would explain.

// DeadNameAdvice says what to do about a DNS name whose addresses are all dead.
const DeadNameAdvice = "check the port, and that the servers run; if they were just replaced, a DNS cache still has the old addresses, " +
	"so keep old servers running for longer than that cache plus twice dns-interval"

// isSilent reports whether nothing responds at the server's address. The caller holds Fleet.mu.
func (c *Comet) isSilent() bool {
	failsChecksSilently := c.health.Symptom.LacksResponse() || c.health.Symptom == healthcheck.NotListening
	return c.provenDead || (c.cond.Base != lifecycle.Healthy && failsChecksSilently)
}

// findDeadNames notes the DNS names whose addresses are all dead, and logs those for which that is new. The caller holds mu.
func (f *Fleet) findDeadNames() {
	isDead := make(map[string]bool)
	for _, c := range f.comets {
		if c.dnsName != "" {
			othersAreDead, hasOthers := isDead[c.dnsName]
			isDead[c.dnsName] = c.isSilent() && (othersAreDead || !hasOthers)
		}
	}
	for name := range isDead {
		if isDead[name] && !f.isDeadName[name] {
			f.cfg.Log.Warn("every address that DNS returns is dead", zap.String("name", name), zap.String("advice", DeadNameAdvice))
		}
	}
	f.isDeadName = isDead
}
