package seti

import (
	"strconv"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/gaps"
)

// This file ends the sessions of users whose messages a link has not brought. Each user is a topic of the component.

// topicOf returns a name for a user that is valid in a channel, and the same on all comets.
func topicOf(user string) string { return strconv.FormatUint(xxhash.Sum64String(user), 36) }

func (s *Seti) topics() []string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	all := make([]string, 0, len(s.sessions))
	for user := range s.sessions {
		all = append(all, topicOf(user))
	}
	return all
}

func (s *Seti) onMissed(latest map[string]time.Time) {
	var owed []*comet.Session
	s.mu.RLock()
	for session, a := range s.users {
		if at, isMissing := latest[topicOf(a.user)]; isMissing && a.since < gaps.StampOf(at) {
			owed = append(owed, session)
		}
	}
	s.mu.RUnlock()
	s.server.EndMissed(owed)
}
