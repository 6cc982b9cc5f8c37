package seti

import (
	"fmt"
	"slices"
	"strings"

	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/gaps"
	"github.com/halleycomet/halley/internal/sessionnote"
)

// pendingUserAttribute holds the user of a session whose handshake has not been accepted yet.
const pendingUserAttribute = "halley.seti"

// association is where a session is among those of its user. One user may have all the sessions of a comet, so nothing
// searches or copies them when one ends.
type association struct {
	user  string
	index int
	since gaps.Stamp
	// checkpoint is the same for all sessions of a user. The comets that have reached it know that the user is here.
	checkpoint uint64
}

// Associate makes a session one of the user's, until it ends. A session has one user: a later call replaces the earlier
// one. During the handshake, as in a security policy, the call takes effect if and when the handshake succeeds. For a
// session that has ended, it does nothing. It does not wait for the other comets; see [Seti.AwaitAnnounced].
func (s *Seti) Associate(user string, session *comet.Session) error {
	if !validUser(user) {
		return fmt.Errorf("seti: associate: %w", ErrUser)
	}
	s.watchSessionsOnce()
	user = strings.Clone(user) // it may be part of a whole request
	defer s.notifyAssociate(session)
	s.mu.Lock()
	defer s.mu.Unlock()
	switch session.State() {
	case comet.StateNew:
		session.SetAttribute(pendingUserAttribute, user)
	case comet.StateHandshaken, comet.StateConnected:
		s.associateLocked(user, session)
	}
	return nil
}

// associateLocked is called with the lock held, for a live session. If that ends now, its listener waits for the lock.
func (s *Seti) associateLocked(user string, session *comet.Session) {
	if s.users[session].user == user {
		return
	}
	s.disassociateLocked(session)
	s.users[session] = association{user, len(s.sessions[user]), gaps.Now(), s.checkpointOf(user)}
	s.sessions[user] = append(s.sessions[user], session)
	if len(s.sessions[user]) == 1 {
		s.recordLocalChange(user, true)
	}
}

// Disassociate takes a session from its user, if it has one. The session goes on.
func (s *Seti) Disassociate(session *comet.Session) {
	defer s.notifyAssociate(session)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.disassociateLocked(session)
}

func (s *Seti) disassociateLocked(session *comet.Session) {
	if session.Attribute(pendingUserAttribute) != nil {
		session.SetAttribute(pendingUserAttribute, nil)
	}
	at, ok := s.users[session]
	if !ok {
		return
	}
	all := s.sessions[at.user]
	last := len(all) - 1
	moved := s.users[all[last]]
	moved.index = at.index
	all[at.index], s.users[all[last]] = all[last], moved
	all[last], s.sessions[at.user] = nil, all[:last]
	delete(s.users, session)
	if last == 0 {
		delete(s.sessions, at.user)
		s.recordLocalChange(at.user, false)
	}
}

// OnAssociate has f called after each call of Associate and Disassociate, in its goroutine and without a lock. Ask
// [Seti.User] for the result. Call OnAssociate before the first request.
func (s *Seti) OnAssociate(f func(*comet.Session)) { s.onAssociate = append(s.onAssociate, f) }

func (s *Seti) notifyAssociate(session *comet.Session) {
	for _, f := range s.onAssociate {
		f(session)
	}
}

// watchSessions is not called before the first user, since listeners cost the server work for each request.
func (s *Seti) watchSessions() {
	s.server.AddSessionListener(comet.SessionListener{
		Added: func(session *comet.Session, handshake *comet.Message) {
			user := s.associateAccepted(session)
			if s.DisconnectedDuring(user, handshake) {
				sessionnote.End(session, sessionnote.LoggedOut)
			}
		},
		Removed: func(session *comet.Session, _ comet.Cause) {
			s.recordSessionEnd(session)
			s.Disassociate(session)
		},
	})
}

// associateAccepted gives a session the user that was named during its handshake, if any, and returns that.
func (s *Seti) associateAccepted(session *comet.Session) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	user, ok := session.Attribute(pendingUserAttribute).(string)
	if state := session.State(); ok && (state == comet.StateHandshaken || state == comet.StateConnected) {
		s.associateLocked(user, session)
	}
	return user
}

// recordLocalChange notes that a user has come to this comet or gone. The lock is held.
func (s *Seti) recordLocalChange(user string, present bool) {
	s.queuePresenceEvent(user, s.url, present)
	if len(s.peers) > 0 {
		s.unsent.record(user, present)
		wakeUp(s.wakeAnnouncer)
	}
}

// User returns the user of a session, or nothing.
func (s *Seti) User(session *comet.Session) string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.users[session].user
}

// Sessions returns the user's sessions on this comet, in no particular order.
func (s *Seti) Sessions(user string) []*comet.Session {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.Clone(s.sessions[user])
}
