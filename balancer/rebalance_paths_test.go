package balancer

import (
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestRebalancingKnowsOfSeveralPaths(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		for paths, want := range map[string]bool{"/cometd": false, "/cometd,/devices": true} {
			cfg := quickConfig()
			cfg.Path = paths
			b := startWithComets(t, cfg, newFakeComet(t, "a", answerOK))
			owner := drainOwner{b.Balancer}
			if got := owner.Settings().HasSeveralPaths; got != want {
				t.Errorf("%s counts as several paths: %v, want %v", paths, got, want)
			}
		}
	})
}
