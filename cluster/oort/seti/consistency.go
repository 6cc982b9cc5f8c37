package seti

import "fmt"

// consistencyCheck returns the first contradiction in the tables. Tests call it.
func (s *Seti) consistencyCheck() error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	sessions, bytes := 0, 0
	for user, all := range s.sessions {
		sessions += len(all)
		if len(all) == 0 {
			return fmt.Errorf("%q is listed without a session", user)
		}
	}
	for session, at := range s.users {
		if all := s.sessions[at.user]; at.index >= len(all) || all[at.index] != session {
			return fmt.Errorf("a session of %q is not at its place in the user's list", at.user)
		}
	}
	if sessions != len(s.users) {
		return fmt.Errorf("the users have %d sessions, but %d sessions have a user", sessions, len(s.users))
	}
	for _, p := range s.peers {
		for user := range p.users {
			bytes += entryBytes + len(user)
		}
		for user := range p.gone {
			bytes += entryBytes + len(user)
		}
	}
	if bytes != s.remoteBytes || bytes > s.remoteLimit {
		return fmt.Errorf("remote names take %d bytes, counted as %d, limited to %d", bytes, s.remoteBytes, s.remoteLimit)
	}
	return nil
}
