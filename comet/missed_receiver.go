package comet

import (
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/internal/gaps"
	"github.com/halleycomet/halley/internal/sessionnote"
)

// This file ends the sessions that may have missed a message of another comet. A page can recover from a new session, but not from silence.

// awaitForwarded precedes the confirmation of a subscribe. It gives the other comets time to forward the channel.
func (s *Server) awaitForwarded(session *session, name string) {
	s.cloud.Confirmed(s.life, name)
	s.channels.noteOwed(session, name, gaps.Now())
}

// sinceAnotherComet stands for the confirmation of a subscription that has moved here. Its former comet may have had the same gap
// as this one, and not have learnt of it in time.
const sinceAnotherComet gaps.Stamp = 1

// noteOwed notes from when on a session is owed the messages of a subscription or hold, unless that is known already.
func (c *channels) noteOwed(s *session, name string, since gaps.Stamp) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if sub := s.subscriptions.find(name); sub != nil {
		sub.since.CompareAndSwap(0, int64(since))
	} else if h := c.holds.bySession[s][name]; h != nil {
		h.since.CompareAndSwap(0, int64(since))
	}
}

// Missed ends the sessions that were subscribed to a channel or pattern before the given time, at [Config.DrainRate]. It returns the
// names that had such sessions. An *oort.Cloud calls it with the time of the last message that it may lack on each.
func (s *Server) Missed(latest map[string]time.Time) (names []string) {
	var sessions []*Session
	for name, at := range latest {
		if owed := s.channels.subscribedBefore(name, gaps.StampOf(at)); len(owed) > 0 {
			names, sessions = append(names, name), append(sessions, owed...)
		}
	}
	s.EndMissed(sessions)
	return names
}

// EndMissed ends sessions that may have missed a message of another comet, at [Config.DrainRate]. It does not block. Package seti
// calls it for messages to users.
func (s *Server) EndMissed(sessions []*Session) {
	var ending []*session
	for _, one := range sessions {
		if !(*session)(one).hasMissed() {
			one.SetAttribute(missedAttribute, true)
			ending = append(ending, (*session)(one))
		}
	}
	if len(ending) == 0 {
		return
	}
	s.missedWarnings.Log(s.log, zap.WarnLevel, "ending sessions that may have missed messages of another comet", zap.Int("sessions", len(ending)))
	s.callbacks.Go(func() {
		for _, session := range ending {
			if session.asPublic().State().isLive() && s.missedPace.Wait(s.life) == nil {
				session.end(sessionnote.MissedMessages)
			}
		}
	})
}

// subscribedBefore returns the sessions whose subscribe to exactly this name was confirmed before a moment.
func (c *channels) subscribedBefore(name string, at gaps.Stamp) (sessions []*Session) {
	isBefore := func(since int64) bool { return since != 0 && gaps.Stamp(since) < at }
	c.mu.RLock()
	defer c.mu.RUnlock()
	if ch := c.byName[name]; ch != nil {
		for _, sub := range ch.subscribers {
			if !sub.peer && isBefore(sub.since.Load()) {
				sessions = append(sessions, sub.session.asPublic())
			}
		}
	}
	for session, h := range c.holds.byName[name] {
		if isBefore(h.since.Load()) {
			sessions = append(sessions, session.asPublic())
		}
	}
	return sessions
}

// missedAttribute marks the sessions for which hasMissed holds.
const missedAttribute = "halley.missed"

// hasMissed reports whether the session only awaits its turn to be ended. It must not escape that by a move.
func (s *session) hasMissed() bool {
	return s.asPublic().Attribute(missedAttribute) != nil
}
