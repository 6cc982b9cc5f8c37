package fleet

import (
	"go.uber.org/zap"

	"github.com/halleycomet/halley/internal/logmsg"
)

// A suspect server holds its users, because leaving it can cost their sessions and logins. That must have an end even if the server is
// never marked down, because of Settings.MaxEjected or because the only other server is a backup that no user has tried.
//
// So a server that is outdone keeps its WebSockets, its polls until it fails one that is routed by IP, and the users whom the affinity
// cookie binds to it while their pages work. These go by rank:
//
//   - its addresses, if the address is the only key (holdsAddresses), also for a handshake on one of its WebSockets ([Fleet.Shuns]);
//   - the upgrades and Faye's handshakes that only the browser cookie leads to it (mayBeginSessionOn);
//   - its logged-in users, if its application requests fail too (holdsLogins).
//
// The callers of all functions in this file hold Fleet.mu.

// findOutdone gives that verdict on each server that keeps failing its checks while those of another go better. In an outage of all
// servers, none is outdone, so nobody is moved to the one that recovers first.
//
// The verdict lasts while the server is suspect. Otherwise a single check of either server would bring its users back for some
// seconds, at the cost of their logins. findOutdone returns the servers for which the verdict is new.
func (f *Fleet) findOutdone() (found []*Comet) {
	for c := range f.troubled {
		if !c.isOutdone && c.awaitsWitness() && f.hasRival(c) {
			c.isOutdone = true
			f.reassess(c)
			found = append(found, c)
		}
	}
	return found
}

// logOutdone tells the operator of new verdicts. It leaves out a server that has been marked down meanwhile, as most are at once.
func (f *Fleet) logOutdone(found []*Comet) {
	for _, c := range found {
		if c.isOutdone {
			f.cfg.Log.Warn(logmsg.CometOutdone, zap.String("comet", c.Name), c.labelField(), zap.String("addr", c.Addr),
				zap.String("reason", string(c.evidence.why)), zap.Error(c.evidence.err))
		}
	}
}

// hasRival reports whether another server outdoes c. Unlike a witness, it need not have shown that it lets users in. A maintenance
// page does not count, or the users of c would go to another failing server, which would replace their cookies.
func (f *Fleet) hasRival(c *Comet) bool {
	for _, other := range f.comets {
		if other != c && other.GetsSessions() && !other.isMaintenancePage() && other.outdoes(c) {
			return true
		}
	}
	return false
}
