package fleet

import (
	"slices"
	"time"
)

// firstConnectTime is how long after its handshake a session's failing connect counts as a failure of that handshake. A
// successful connect may be held, so a session that has lasted this long is taken to work.
const firstConnectTime = 5 * time.Second

// streak is the latest failures at a server of different clients in a row, the oldest first.
type streak struct {
	failures   []pastHandshake
	since      time.Time // of its first failure, which may have left it since
	ofConnects bool      // the handshakes were accepted, and the first connects have failed
}

func (s *streak) first() *pastHandshake { return &s.failures[0] }
func (s *streak) last() *pastHandshake  { return &s.failures[len(s.failures)-1] }

// add appends a failure, in place of any earlier one of the same client.
func (s *streak) add(p pastHandshake, maxLength int) {
	if len(s.failures) == 0 {
		s.since = p.ended()
	}
	s.failures = slices.DeleteFunc(s.failures, func(old pastHandshake) bool { return old.client == p.client })
	s.failures = append(s.failures, p)
	s.failures = s.failures[max(0, len(s.failures)-maxLength):]
}

// loneAddress returns the address that has more than half of the failures. One client can pose as many, so the streak may be
// that client's own fault.
func (s *streak) loneAddress() (address uint64, ok bool) {
	counts := make(map[uint64]int, len(s.failures))
	for _, p := range s.failures {
		counts[p.client.Address]++
		if counts[p.client.Address] > len(s.failures)/2 {
			return p.client.Address, true
		}
	}
	return 0, false
}

// fullStreak returns the streak if this many clients in a row have failed, and otherwise nil. It is always nil for 0.
func (h *handshakeHistory) fullStreak(clients int) *streak {
	s := &h.streak
	if len(s.failures) < clients && h.counts.Errors > 0 {
		clients = min(clients, maxRecent)
		s = h.streakOfConnects(clients)
	}
	if clients == 0 || len(s.failures) < clients || !s.last().ended().After(h.forgivenAt) {
		return nil
	}
	return s
}

// streakOfConnects passes over the newest sessions, whose first connects may be yet to come.
func (h *handshakeHistory) streakOfConnects(maxLength int) *streak {
	s := &streak{ofConnects: true}
	isInterrupted := false
	for _, p := range h.recent {
		switch {
		case p.failedConnect:
			if isInterrupted {
				s.failures = nil
			}
			isInterrupted = false
			s.add(p, maxLength)
		case p.showsSuccess(true):
			s.failures = nil
		case p.result == HandshakeAccepted:
			isInterrupted = true
		}
	}
	return s
}

// streakVerdict is what a server's streak means for its assessment. It is zero without a recent, full streak.
type streakVerdict struct {
	// isCredible says that the failures are unlikely to be the clients' own fault.
	isCredible     bool
	isOfOneAddress bool
	address        uint64
}

// judgeStreak believes a single address only if it is that of most users. The caller holds mu.
func (f *Fleet) judgeStreak(c *Comet) (v streakVerdict) {
	s := c.handshakes.fullStreak(f.cfg.Settings().PassiveFailures)
	if s == nil || time.Since(s.last().ended()) >= failureMemory {
		return v
	}
	v.address, v.isOfOneAddress = s.loneAddress()
	v.isCredible = !v.isOfOneAddress || f.isAddressOfMostUsers(v.address)
	return v
}

// isAddressOfMostUsers reports whether several clients have got in from an address lately, and more than from all others together.
// The caller holds mu.
func (f *Fleet) isAddressOfMostUsers(address uint64) bool {
	clients := map[uint64]bool{}
	others := 0
	for _, c := range f.comets {
		for _, p := range c.handshakes.recent {
			switch {
			case p.result != HandshakeAccepted:
			case p.client.Address == address:
				clients[p.client.ID] = true
			default:
				others++
			}
		}
	}
	return len(clients) >= f.cfg.Settings().PassiveFailures && len(clients) > others
}
