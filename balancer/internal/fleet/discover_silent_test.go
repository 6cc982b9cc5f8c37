package fleet

import (
	"testing"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// Silence in the gossip does not withdraw a goodbye, even if the comet still passes its health checks.
func TestLeavingCometThatFallsSilentKeepsDraining(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		other := at("b", "b", 2, cluster.Up)
		b, g := synced(t, at("a", "a", 1, cluster.Up), other)
		g.setView(at("a", "a", 1, cluster.Leaving), other)
		g.setView(at("a", "a", 1, cluster.Failed), other)
		b.want("a:80", lifecycle.Draining)
	})
}
