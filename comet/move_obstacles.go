package comet

import (
	"time"

	"github.com/halleycomet/halley/internal/web/movewire"
)

// This file decides whether a session may leave its comet.

// obstacleTo says why a session cannot be released now, and whether that may pass in a moment.
func (m *mover) obstacleTo(session *session) (why movewire.Reason, mayPass bool) {
	if why, mayPass := session.obstacleToMove(); why != "" {
		return why, mayPass
	}
	if why := m.cluster.Obstacle(); why != "" {
		return why, false
	}
	if _, ok := session.saveLogin(); !ok {
		return movewire.Login, false
	}
	links, steady := m.cluster.Links()
	if !steady || len(links) == 0 {
		return movewire.Link, m.isLinkTroubleRecent()
	}
	peers := m.peers()
	for id := range links {
		if peers[id] == nil { // a CometD server, or a comet whose link to this one is not up yet
			return movewire.MixedCluster, m.isLinkTroubleRecent()
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.troubleSeen = time.Time{}
	return "", false
}

// isLinkTroubleRecent notes that the links are in the way of a move, and reports whether that is recent enough to pass soon.
// Otherwise each session of a drain would wait for it in turn.
func (m *mover) isLinkTroubleRecent() bool {
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	if now.Sub(m.troubleSeen) > departureMemory {
		m.troubleBegan = now
	}
	m.troubleSeen = now
	return now.Sub(m.troubleBegan) < drainGrace
}

// obstacleToMove is obstacleTo for what lies in the session itself.
func (s *session) obstacleToMove() (why movewire.Reason, mayPass bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.obstacleToMoveLocked()
}

func (s *session) obstacleToMoveLocked() (why movewire.Reason, mayPass bool) {
	switch {
	case !s.state.isLive() || s.drain != drainNone || s.srv.life.Err() != nil:
		return movewire.Ended, false
	case s.watcher || s.owner != nil || s.hasOutgoingExtension():
		return movewire.Unsupported, false
	case !s.viaBalancer:
		return movewire.NoBalancer, false
	case s.isMoving() || s.hasCalls() || s.handshakeSocket != nil || s.isNewWebSocketClientLocked():
		return movewire.Busy, true
	}
	return "", false
}
