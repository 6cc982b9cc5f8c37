package drain

import (
	"time"

	"golang.org/x/time/rate"

	"github.com/halleycomet/halley/balancer/internal/fleet"
)

// This file decides when the next client of a drain or a rebalancing may go: no faster than the drain's rate, no faster
// than the other comets can take it, and in a drain no slower than its time requires.

// drainRate returns how many clients to move per second at most: the configured rate, or more if needed to finish in time.
func drainRate(settings Settings, sessions int64) float64 {
	return max(float64(settings.DrainRate), float64(sessions)/(drainShare*settings.DrainTime.Seconds()))
}

// takeTurn takes a turn under the drain's rate, if one is left.
func (dr *drain) takeTurn() bool {
	for n := dr.returnedTurns.Load(); n > 0; n = dr.returnedTurns.Load() {
		if dr.returnedTurns.CompareAndSwap(n, n-1) {
			return true
		}
	}
	return dr.maxRate.Allow()
}

// returnTurn returns a wasted turn: routing by address also brings in clients that were already moved. At
// most one burst of returned turns is kept.
func (dr *drain) returnTurn() {
	if dr.returnedTurns.Add(1) > int64(dr.maxRate.Burst()) {
		dr.returnedTurns.Add(-1)
	}
}

// lastTurnDeadline is when every client should have had its turn.
func (dr *drain) lastTurnDeadline() time.Time {
	return dr.began.Add(time.Duration(drainShare * float64(dr.deadline.Sub(dr.began))))
}

// updateMinRate sets the rate at which the clients that are left must go, whether or not the others arrive.
func (dr *drain) updateMinRate(now time.Time) {
	polls, tunnels := dr.remainingClients()
	perSecond := float64(polls+tunnels+1) / max(dr.lastTurnDeadline().Sub(now).Seconds(), 0.001)
	dr.minRate.SetLimitAt(now, rate.Limit(perSecond))
	dr.minRate.SetBurstAt(now, 1+int(perSecond/4))
}

// room returns how many clients may go now, because others have arrived, for lack of time, or as a probe. A rebalancing,
// which need not move anybody, also waits while most seem to be denied.
func (dr *drain) room(s *fleet.Snapshot) int {
	if dr.forRebalance && dr.arrivals.seemsDenied() {
		return 0
	}
	dueForDeadline := int(dr.minRate.Tokens())
	probes := 0
	if dr.releasing.Load() == 0 && dr.arrivals.isProbeDue() {
		probes = 1
	}
	return max(dr.arrivals.room(dr.sessionsPerSecondElsewhere(s)), dueForDeadline, probes)
}

func (dr *drain) hasRoom(s *fleet.Snapshot) bool { return dr.room(s) > 0 }

// takeTurnIfRoom reports whether a client may go now, and takes its turn.
func (dr *drain) takeTurnIfRoom(s *fleet.Snapshot) bool { return dr.hasRoom(s) && dr.takeTurn() }

// noteDeparture records that a client is told to begin a session elsewhere.
func (dr *drain) noteDeparture(c Identity) {
	dr.minRate.Allow()
	dr.lastDeparture.Store(time.Now().UnixNano()) // it may pause before it shows up
	dr.arrivals.depart(c, dr.comet.NameTag)
}

// sessionsPerSecondElsewhere estimates how many sessions a second the other comets can begin.
func (dr *drain) sessionsPerSecondElsewhere(s *fleet.Snapshot) (total float64) {
	for _, c := range s.Comets {
		if c != dr.comet && c.GetsSessions() && !s.HasBetter(c) {
			total += dr.owner.SessionsPerSecond(c)
		}
	}
	return total
}
