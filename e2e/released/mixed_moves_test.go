//go:build e2e && full

package released

import (
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
)

const lastWithoutMoves = "0.5.0"

// While one comet or balancer of the last release without moves remains, no session moves. A client of a comet that stops is
// told to handshake, and the comet does not wait for a claim that cannot come.
func TestNoSessionMovesInAMixedCluster(t *testing.T) {
	t.Parallel()
	forEachRelease(t, lastWithoutMoves, func(t *testing.T, r release) {
		old := r.programs(t)
		if old.version != lastWithoutMoves {
			return
		}
		for name, versions := range map[string]struct{ otherComet, balancer programs }{
			"old comet": {old, current(t)}, "old balancer": {current(t), old},
		} {
			t.Run(name, func(t *testing.T) {
				c := cloud.New(t)
				stopped := launch(t, c, current(t), "comet", "serve", append(gossip(t, c, "stopped"), patientSessions...)...)
				launch(t, c, versions.otherComet, "comet", "serve", gossip(t, c, "other")...)
				front := launch(t, c, versions.balancer, "balancer", "serve", append(gossip(t, c, "front"), patientChecks...)...)
				front.awaitHealthy(t, 2)
				client := subscribe(t, stopped, front, chatChannel)
				stopped.stop(t)
				await(t, "the client is told to handshake", func() bool { return strings.Contains(strings.Join(client.Failures(), " "), "402") })
				wire.New(t, front.url()).MustHandshake()
				if log := stopped.Log(); !strings.Contains(log, `"continued":0`) || strings.Contains(log, "client_absent") {
					t.Errorf("the comet has tried to move the session:\n%s", log)
				}
			})
		}
	})
}

// A cluster serves its clients after each step of a rolling upgrade, in either order. Once the last step is done, sessions move.
func TestSessionsMoveAfterARollingUpgrade(t *testing.T) {
	t.Parallel()
	forEachRelease(t, lastWithoutMoves, func(t *testing.T, r release) {
		for _, order := range [][]string{{"first", "second", "front"}, {"front", "first", "second"}} {
			t.Run(strings.Join(order, ","), func(t *testing.T) { testRollingUpgrade(t, r.programs(t), order) })
		}
	})
}

func testRollingUpgrade(t *testing.T, old programs, order []string) {
	c := cloud.New(t)
	running := map[string]*server{}
	start := func(name string, p programs) {
		if name == "front" {
			running[name] = launch(t, c, p, "balancer", "serve", append(gossip(t, c, name), patientChecks...)...)
		} else {
			running[name] = launch(t, c, p, "comet", "serve", append(gossip(t, c, name), patientSessions...)...)
		}
	}
	for _, name := range order {
		start(name, old)
	}
	clients := map[string]*wire.Client{}
	for _, name := range order {
		running["front"].awaitHealthy(t, 2)
		running[name].stop(t)
		start(name, current(t))
		running["front"].awaitHealthy(t, 2)
		for _, comet := range []string{"first", "second"} {
			clients[comet] = subscribe(t, running[comet], running["front"], chatChannel)
		}
		awaitLinks(t, clients)
	}
	running["first"].stop(t)
	clients["second"].MustPublish(chatChannel, `"after the move"`)
	clients["first"].Await(proc.Patience, chatChannel, `"after the move"`)
	if failures := clients["first"].Failures(); len(failures) > 0 {
		t.Errorf("the client of the stopped comet has noticed: %q", failures)
	}
}
