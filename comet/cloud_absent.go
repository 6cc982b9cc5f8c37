package comet

import "time"

// PeerAbsence returns for how long the session of another comet has had neither a WebSocket nor a poll. It is zero for
// a session that is connected or unknown. An *oort.Cloud calls it to decide which comet is cut off.
func (s *Server) PeerAbsence(sessionID string) time.Duration {
	peer := s.sessions.find(sessionID)
	if peer == nil {
		return 0
	}
	peer.mu.Lock()
	defer peer.mu.Unlock()
	if peer.sock != nil || peer.deadline.IsZero() {
		return 0
	}
	expectedAt := peer.deadline.Add(-peer.maxIntervalLocked())
	return max(0, time.Since(expectedAt))
}
