//go:build e2e && full

package released

import (
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
)

// A cluster serves its clients after each step of a rolling upgrade, in either order. Once the last step is done, sessions move.
func TestSessionsMoveAfterARollingUpgrade(t *testing.T) {
	t.Parallel()
	for _, order := range [][]string{{"first", "second", "front"}, {"front", "first", "second"}} {
		t.Run(strings.Join(order, ","), func(t *testing.T) { testRollingUpgrade(t, lastRelease().programs(t), order) })
	}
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
