//go:build e2e && full

package store

import (
	"os"
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/storetest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// roles returns the node that has last logged that it leads the stream, and another.
func roles(t *testing.T, nodes []*node) (leader, follower *node) {
	t.Helper()
	testenv.Until(t, storetest.Patience, "a leader", func() bool {
		latest := ""
		for i, n := range nodes {
			for line := range strings.Lines(n.Log()) {
				_, at, _ := strings.Cut(line, `"ts":`)
				if strings.Contains(line, "new stream leader") && at > latest {
					latest, leader, follower = at, n, nodes[(i+1)%len(nodes)]
				}
			}
		}
		return leader != nil
	})
	return leader, follower
}

func TestKills(t *testing.T) {
	t.Parallel()
	cloud.ForEachLogKind(t, testKills)
}

func testKills(t *testing.T, kind cloud.LogKind) {
	nodes := startNodes(t, t.TempDir(), t.TempDir(), t.TempDir())
	tr := startTrafficOn(t, kind, nodes)
	healthy(t, nodes...)
	tr.flows(t, "no fault")
	back := func(event string, down ...*node) {
		for _, n := range down {
			n.start(t)
		}
		healthy(t, nodes...)
		tr.flows(t, event)
	}

	_, follower := roles(t, nodes)
	follower.Kill()
	tr.flows(t, "a follower is killed")
	back("it returns", follower)

	leader, _ := roles(t, nodes)
	leader.Kill()
	tr.flows(t, "the leader is killed")
	if err := os.RemoveAll(leader.dir); err != nil {
		t.Fatal(err)
	}
	back("it returns with an empty directory", leader)

	for _, n := range nodes {
		n.Kill()
	}
	back("all three are killed and started again", nodes...)

	leader, _ = roles(t, nodes)
	leader.Freeze()
	tr.flows(t, "the leader is frozen")
	leader.Kill()
	back("it is started again", leader)
	tr.audit(t)
	for _, n := range nodes {
		if _, err := os.Stat(n.dir + "/damaged"); err == nil {
			t.Errorf("%s takes a kill for damage", n.name)
		}
	}
}

func TestSecretChangesByRollingRestarts(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, t.TempDir(), t.TempDir(), t.TempDir())
	tr := startTraffic(t, nodes, "recent", "former")
	for _, secret := range []string{"recent,former", "recent"} {
		for _, n := range nodes {
			healthy(t, nodes...)
			if status := n.Stop(proc.Patience); status != 0 {
				t.Errorf("%s ends with status %d", n.name, status)
			}
			n.secret = secret
			n.start(t)
		}
		healthy(t, nodes...)
		tr.flows(t, "a rolling restart with "+secret)
	}
	tr.audit(t)
	if tr.unknown > 0 {
		t.Errorf("%d appends gave up", tr.unknown)
	}
	if nodes[0].secret = "former"; nodes[0].check(t) == nil {
		t.Error("the old secret is still accepted")
	}
}
