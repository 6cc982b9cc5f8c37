package yardstick

import (
	"fmt"
	"strings"
	"time"
)

// outcome is what one user has met in one run.
type outcome struct {
	home int // the server of the user's first session

	sessionWait, pageWait    stopwatch
	lostLogins, lostSessions int
	endsLockedOut            bool
}

// endRun counts the waits that have not ended.
func (o *outcome) endRun() {
	o.endsLockedOut = o.sessionWait.isRunning()
	o.sessionWait.stop()
	o.pageWait.stop()
}

// stopwatch finds the longest of a user's waits.
type stopwatch struct {
	since   time.Time // zero while the user does not wait
	longest time.Duration
}

func (s *stopwatch) isRunning() bool { return !s.since.IsZero() }

// start begins a wait, unless the user is waiting already.
func (s *stopwatch) start(at time.Time) {
	if !s.isRunning() {
		s.since = at
	}
}

func (s *stopwatch) stop() { s.stopAt(time.Now()) }

func (s *stopwatch) stopAt(at time.Time) {
	if s.isRunning() {
		s.longest = max(s.longest, at.Sub(s.since))
		s.since = time.Time{}
	}
}

// describe returns a line for each user, with the figures behind the balancer before those behind the plain proxy.
func describe(behindBalancer, behindPlain []outcome) string {
	var text strings.Builder
	for n, own := range behindBalancer {
		plain := behindPlain[n]
		fmt.Fprintf(&text, "\nuser %2d of server %d: waits for a session %2.0f / %2.0f s, for a page %2.0f / %2.0f s; loses %d / %d logins, %d / %d sessions",
			n, own.home, own.sessionWait.longest.Seconds(), plain.sessionWait.longest.Seconds(), own.pageWait.longest.Seconds(), plain.pageWait.longest.Seconds(),
			own.lostLogins, plain.lostLogins, own.lostSessions, plain.lostSessions)
	}
	return text.String()
}
