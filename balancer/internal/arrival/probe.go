package arrival

import "time"

// If the claims of sessions stand still, either they hang for reasons of their own, or the servers are overloaded. One more
// client then goes as a probe. If its session continues promptly, it passes its place on, and otherwise it has added little
// load. Slow handshakes cause no probe, because that would cost a client its session.

const (
	// promptTime is the time within which a session moves if nothing holds it up.
	promptTime = time.Second
	// stallTime is how long a move may stand still before a probe is due.
	stallTime = 2 * time.Second
)

// BeginClaim records that a comet is told to take over a session of the move. The caller calls end once, with the outcome.
func (m *Move) BeginClaim() (end func(hasMoved bool)) {
	began := time.Now()
	m.tracker.mu.Lock()
	defer m.tracker.mu.Unlock()
	claim := m.claims.PushBack(began)
	return func(hasMoved bool) {
		now := time.Now()
		m.tracker.mu.Lock()
		defer m.tracker.mu.Unlock()
		m.claims.Remove(claim)
		switch {
		case !hasMoved:
		case now.Sub(began) <= promptTime:
			m.nextProbe = now
		default:
			m.nextProbe = now.Add(stallTime)
		}
	}
}

// IsProbeDue reports whether one client may go even if there is no room.
func (m *Move) IsProbeDue() bool {
	now := time.Now()
	m.tracker.mu.Lock()
	defer m.tracker.mu.Unlock()
	oldest := m.claims.Front()
	isStalled := oldest != nil && now.Sub(oldest.Value.(time.Time)) >= stallTime
	return isStalled && !now.Before(m.nextProbe)
}
