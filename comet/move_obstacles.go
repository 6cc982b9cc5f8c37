package comet

import (
	"github.com/halleycomet/halley/internal/web/movewire"
)

// This file decides whether a session may leave its comet.

// obstacleTo says why a session cannot be released now, and whether that may pass.
func (m *mover) obstacleTo(session *session) (why movewire.Reason, mayPass bool) {
	if why, mayPass := session.obstacleToMove(); why != "" {
		return why, mayPass
	}
	if why := m.cluster.Obstacle(); why != "" {
		return why, why == movewire.Link
	}
	if _, ok := session.saveLogin(); !ok {
		return movewire.Login, false
	}
	if why, mayPass := m.obstacleInLinks(); why != "" {
		return why, mayPass
	}
	if why, mayPass := session.obstacleAfterTakeBack(); why != "" {
		return why, mayPass
	}
	if !m.srv.backlog.hasRoomToRelease(session.memoryForMove()) {
		return movewire.Overload, true
	}
	if session.hasDelayedSubscribes() {
		return movewire.Busy, true
	}
	return "", false
}

// obstacleInLinks is obstacleTo for what lies in the links.
func (m *mover) obstacleInLinks() (why movewire.Reason, mayPass bool) {
	links, steady := m.links()
	peers := m.peers()
	for id := range links {
		if peers[id] != nil {
			continue
		}
		if m.cluster.IsForeign(id) {
			return movewire.MixedCluster, false
		}
		steady = false // Its link to this comet is not up.
	}
	if !steady || len(links) == 0 {
		return movewire.Link, true
	}
	return "", false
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
	case s.watcher || s.owner != nil || s.hasImmovableExtension():
		return movewire.Unsupported, false
	case !s.viaBalancer:
		return movewire.NoBalancer, false
	case s.isMoving() || s.hasCalls() || s.handshakeSocket != nil || s.isNewWebSocketClientLocked():
		return movewire.Busy, true
	}
	return "", false
}
