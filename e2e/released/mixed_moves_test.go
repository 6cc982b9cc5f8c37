//go:build e2e && full

package released

import (
	"strings"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/wire"
)

// While one comet or balancer of the last release without moves remains, no session moves. A client of a comet that stops is
// told to handshake, and the comet does not wait for a claim that cannot come.
func TestNoSessionMovesInAMixedCluster(t *testing.T) {
	t.Parallel()
	const lastWithoutMoves = "0.5.0"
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
