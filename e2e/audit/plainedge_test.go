//go:build e2e

package audit

import (
	"slices"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

// The files that begin with "plainedge" audit the same guarantee on the way between a comet and its clients. Unmodified
// clients of CometD and Faye, in Node and in Chromium, reach two comets through nginx and a balancer. One event happens at
// a time, and all sessions are judged before the next, so that a later end cannot hide a gap.

func TestPlainChannelsBehindAProxy(t *testing.T) {
	proc.Slow(t)
	proc.NeedMachine(t) // The sessions of a comet that stops have only seconds to move.
	site := startEdgeSite(t, 2)
	users := startEdgeUsers(t, site)
	defer users.stop()

	users.playAndJudge(listEdgeEvents(site, users))
}

func (e *edgeUsers) playAndJudge(events []edgeEvent) {
	for _, event := range events {
		before := e.countSessions()
		e.t.Log(time.Now().Format(clockFormat), event.name)
		e.isEventOn.Store(true)
		event.play(event.victims)
		e.isEventOn.Store(false)
		e.awaitCaughtUp("after " + event.name)
		event.judgeEnds(e.t, before, e.countSessions())
	}
}

// judgeEnds compares how many sessions each user had had before and after the event. An end is needless unless the event
// has hit a user who can lose messages, and even that user needs only one new session.
func (e edgeEvent) judgeEnds(t *testing.T, before, after map[*edgeUser]int) {
	t.Helper()
	all := 0
	for u := range after {
		ended, most := after[u]-before[u], 0
		if u.canLose() && slices.Contains(e.victims, u) {
			most = 1
		}
		if ended > most {
			t.Errorf("after %s, %d sessions of %s have ended, want at most %d", e.name, ended, u.client.Name, most)
		}
		all += ended
	}
	t.Logf("%d of %d users were hit, and %d sessions have ended", len(e.victims), len(after), all)
	if all == 0 && len(e.victims) > 0 {
		t.Errorf("after %s, no victim has lost a message, so the event has tested nothing", e.name)
	}
}
