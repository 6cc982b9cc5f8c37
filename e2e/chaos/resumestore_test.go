//go:build e2e && full

package chaos

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/store/engine"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// roles waits until all nodes are healthy, and returns the one that has last logged that it leads, and another.
func roles(t *testing.T, c *cloud.Cloud, nodes []*storeNode) (leader, follower *storeNode) {
	t.Helper()
	for _, n := range nodes {
		proc.Until(t, patience, n.Name+" is healthy", func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			defer cancel()
			return engine.Check(ctx, n.addr, []string{c.Secret})
		})
	}
	testenv.Until(t, patience, "a leader", func() bool {
		latest := ""
		for i, n := range nodes {
			for line := range strings.Lines(n.Log()) {
				if _, at, _ := strings.Cut(line, `"ts":`); strings.Contains(line, "new stream leader") && at > latest {
					latest, leader, follower = at, n, nodes[(i+1)%len(nodes)]
				}
			}
		}
		return leader != nil
	})
	return leader, follower
}

// A comet dies with each fault of the store, so that its clients have to catch up from a store that is in trouble.
func TestResumeThroughFaultsOfTheStore(t *testing.T) {
	t.Parallel()
	c := cloud.New(t)
	var peers, urls []string
	for i := range 3 {
		peers = append(peers, fmt.Sprintf("store-%d=%s", i, testenv.Addr(t)))
	}
	var nodes []*storeNode
	for i := range 3 {
		n := newStoreNode(t, c, fmt.Sprint("store-", i), "--store-nodes", strings.Join(peers, ","), "--log-level", "debug")
		nodes, urls = append(nodes, n), append(urls, "nats://"+n.addr)
	}
	a := startAudit(t, c, strings.Join(urls, ","), 2)
	kill := func(victims ...*storeNode) {
		m := a.takeBusiest()
		for _, n := range victims {
			n.Kill()
		}
		m.Kill()
		a.replace(m)
	}

	_, follower := roles(t, c, nodes)
	kill(follower)
	a.flows("the kill of a follower")
	follower.start(t)

	leader, _ := roles(t, c, nodes)
	kill(leader)
	a.flows("the kill of the leader")
	leader.start(t)

	roles(t, c, nodes)
	kill(nodes...)
	for _, n := range nodes {
		n.start(t)
	}
	a.flows("the kill of all three")
	a.finish()
}
