package fleet

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// A comet restarts so quickly that it is never down, and gossip is the last to tell.
func TestSessionsOfARestartedCometLeadToIt(t *testing.T) {
	t.Parallel()
	session := sticky.NewClientID(testTag(3))
	testenv.Run(t, func(t *testing.T) {
		g := newGossip()
		b := newBench(t, g)
		close(g.synced)
		b.run()
		other := at("b", "b:80", 2, cluster.Up)
		g.setView(at("a", "a:80", 1, cluster.Up), other)
		old := b.comet("a:80")
		old.NoteSession(session)
		if d := b.owner(3); d.Comet != old || d.Reason != ReasonClientID {
			t.Errorf("before the gossip: %+v", d)
		}

		g.setView(at("a", "a:80", 1, cluster.Failed), at("a", "a:80", 3, cluster.Up), other)
		now := b.comet("a:80")
		b.want("a:80", lifecycle.Healthy)
		if d := b.owner(3); d.Comet != now || now.Tag != testTag(3) {
			t.Errorf("after the gossip: %+v", d)
		}
		if old.Current() != now || len(b.downs) > 0 {
			t.Error("the connections of the new sessions were given up")
		}
		if d := b.owner(1); d.Reason != ReasonOwnerDown {
			t.Errorf("a session from before the restart: %+v", d)
		}
	})
}

func TestListedCometRestartsBetweenTwoChecks(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := newBench(t, nil, "http://a:80", "http://b:80")
		b.run()
		c := b.comet("b:80")
		b.applyCheck(c, time.Now(), healthcheck.OK, testTag(1), nil)
		first := c.Incarnation()
		before, after := sticky.NewClientID(testTag(1)), sticky.NewClientID(testTag(2))
		c.NoteSession(after)
		if b.fleet.Owner(after) != c {
			t.Error("the new session does not lead to its comet")
		}
		if !first.Has(c, before) || !first.Has(c, "untagged") || first.Has(c, after) || first.Has(b.comet("a:80"), "untagged") {
			t.Error("the first process has the wrong sessions")
		}
	})
}
