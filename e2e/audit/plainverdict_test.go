//go:build e2e

package audit

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// A client learns of everything a little later than its comet decides it, and on a busy machine much later. So each
// verdict here rests only on an order of events that holds at any speed, and a doubtful message counts in the comet's favour.

const clockFormat = "15:04:05.000"

// plainSession is a session as its client saw it. A time is zero until its event has happened.
type plainSession struct {
	listener
	handshaken, subscribed, ended time.Time
	// received has the data of all messages that the client got, in any of its sessions.
	received map[string]bool
}

// sessions divides the client's events into sessions.
func (l listener) sessions() (all []*plainSession) {
	received := map[string]bool{}
	current := &plainSession{}
	for _, e := range l.client.All() {
		at := time.UnixMilli(e.At)
		isNewSession := e.Event == "handshake" && e.OK
		isToldOfEnd := e.Event == "broken" && strings.HasPrefix(e.Error, "402:")
		if (isNewSession || isToldOfEnd) && current.ended.IsZero() {
			current.ended = at
		}
		switch {
		case isNewSession:
			current = &plainSession{listener: l, handshaken: at, received: received}
			all = append(all, current)
		case e.Event == "subscribed" && e.OK:
			// The last reply counts, because an earlier one may be a late reply to the former session. The event's time was
			// rounded down.
			current.subscribed = at.Add(time.Millisecond)
		case e.Event == "message":
			received[string(e.Data)] = true
		}
	}
	return all
}

func (s *plainSession) lacks(m plainMessage) bool {
	group, _, isPattern := strings.Cut(s.subscription, "*") // All channels have two segments, so * and ** match the same.
	matches := m.channel == s.subscription || (isPattern && strings.HasPrefix(m.channel, group))
	return matches && !s.received[m.data]
}

// findUntoldGap returns a message that the session is certainly owed, if it goes on without one.
func (s *plainSession) findUntoldGap(messages []plainMessage) (gap plainMessage, found bool) {
	if s.subscribed.IsZero() || !s.ended.IsZero() {
		return plainMessage{}, false
	}
	for _, m := range messages {
		if m.sent.After(s.subscribed) && s.lacks(m) {
			return m, true
		}
	}
	return plainMessage{}, false
}

// mayHaveMissed reports whether an ended session lacks a message that it may have been owed. The comet confirmed the
// subscribe at some moment after the handshake.
func (s *plainSession) mayHaveMissed(messages []plainMessage) bool {
	return slices.ContainsFunc(messages, func(m plainMessage) bool {
		return m.confirmed.After(s.handshaken) && m.sent.Before(s.ended) && s.lacks(m)
	})
}

func (s *plainSession) diedWithItsComet() bool {
	return slices.ContainsFunc(s.comet.deaths, func(death time.Time) bool {
		return death.After(s.handshaken) && death.Before(s.ended)
	})
}

// checkNoUntoldGaps returns an error that describes the first few sessions that go on although they lack a message.
func checkNoUntoldGaps(sessions []*plainSession, messages []plainMessage) error {
	const mostShown = 10
	var gaps []string
	for _, s := range sessions {
		if m, found := s.findUntoldGap(messages); found {
			gaps = append(gaps, fmt.Sprintf("%s, subscribed to %s since %s, lacks message %s on %s, published at %s at %s",
				s.client.Name, s.subscription, s.subscribed.Format(clockFormat),
				m.data, m.channel, m.comet, m.sent.Format(clockFormat)))
		}
	}
	if len(gaps) == 0 {
		return nil
	}
	return fmt.Errorf("%d of %d sessions go on although they lack a message, want none:\n%s",
		len(gaps), len(sessions), strings.Join(gaps[:min(len(gaps), mostShown)], "\n"))
}

// plainTally has the figures of a run.
type plainTally struct {
	messages, sessions int
	// ended are the sessions that the comets ended for missed messages, and needless are those of them that had missed nothing.
	ended, needless int
	// killed are the sessions that died with their comet. endedOtherwise are those that expired, for example.
	killed, endedOtherwise int
}

// tallySessions compares the comets' count of ended sessions with what the clients saw. A client is not told why its
// session ended, so each end that no missing message explains is needless. That is exact unless sessions ended otherwise,
// which can only lower the result.
func tallySessions(ended int, sessions []*plainSession, messages []plainMessage) plainTally {
	tally := plainTally{messages: len(messages), sessions: len(sessions), ended: ended}
	told, explained := 0, 0
	for _, s := range sessions {
		switch {
		case s.ended.IsZero():
		case s.diedWithItsComet():
			tally.killed++
		default:
			told++
			if s.mayHaveMissed(messages) {
				explained++
			}
		}
	}
	tally.needless, tally.endedOtherwise = max(0, ended-explained), max(0, told-ended)
	return tally
}

func (t plainTally) String() string {
	return fmt.Sprintf("%d messages, %d sessions; %d were ended for missed messages, %d of them needlessly; %d died with their comet, and %d ended otherwise",
		t.messages, t.sessions, t.ended, t.needless, t.killed, t.endedOtherwise)
}
