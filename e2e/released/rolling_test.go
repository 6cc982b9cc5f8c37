//go:build e2e

package released

import (
	"slices"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/proc"
)

// No order of a rolling upgrade from the last release loses a message or ends a session, and neither does the rollback.
func TestRollingUpgradeLosesNothing(t *testing.T) {
	proc.NeedMachine(t)
	old, next := lastRelease().programs(t), current(t)
	// A program is built at its first use. That must not happen between a stop and a start, while clients are waiting.
	next.path("comet")
	next.path("balancer")
	for _, o := range orders {
		t.Run(o.name, func(t *testing.T) {
			t.Parallel()
			testRollingUpgrade(t, old, next, o, 1)
		})
		t.Run(o.name+" with three store nodes", func(t *testing.T) {
			proc.Repeats(t, "the subtest with one store node")
			t.Parallel()
			testRollingUpgrade(t, old, next, o, 3)
		})
	}
}

// order is a way to restart all processes of a site. The processes of one step restart at the same time.
type order struct {
	name  string
	steps func(*site) [][]*node
}

var orders = []order{
	{"comets first", func(s *site) [][]*node { return inTurn(s.comets, s.stores, s.balancers) }},
	{"store first", func(s *site) [][]*node { return inTurn(s.stores, s.comets, s.balancers) }},
	{"balancers first", func(s *site) [][]*node { return inTurn(s.balancers, s.stores, s.comets) }},
	{"all at once", func(s *site) [][]*node { return sideBySide(s.stores, s.balancers, s.comets) }},
}

// inTurn restarts one process at a time, and one workload after another.
func inTurn(workloads ...[]*node) [][]*node {
	return slices.Collect(slices.Chunk(slices.Concat(workloads...), 1))
}

// sideBySide restarts all workloads at the same time, and one process of each at a time, as a Helm upgrade does.
func sideBySide(workloads ...[]*node) [][]*node {
	var steps [][]*node
	for _, nodes := range workloads {
		for i, n := range nodes {
			if i == len(steps) {
				steps = append(steps, nil)
			}
			steps[i] = append(steps[i], n)
		}
	}
	return steps
}

func testRollingUpgrade(t *testing.T, old, next programs, o order, storeNodes int) {
	s := newSite(t, storeNodes)
	s.start(old, slices.Concat(s.stores, s.comets[:1], s.balancers)...)
	// The early users have only one comet to go to, so each restart of a comet is sure to move sessions.
	users := connectUsers(t, s, "early")
	s.start(old, s.comets[1:]...)
	users = append(users, connectUsers(t, s, "late")...)

	traffic := startTraffic(t, s, users)
	traffic.expectNothingLost("the first start")
	for _, to := range []programs{next, old} {
		for _, step := range o.steps(s) {
			s.restart(to, step...)
			traffic.expectNothingLost("the restart as " + names(step))
		}
	}
	traffic.stop()
}
