package comet

import (
	"context"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestRunWarnsOfAPolicyThatPreventsMoves(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		policy       SecurityPolicy
		isInCluster  bool
		wantWarnings int
	}{
		"a policy that cannot save a login": {strict{}, true, 1},
		"a policy that can":                 {extendingPolicy{}, true, 0},
		"no cluster":                        {strict{}, false, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				core, logs := observer.New(zap.WarnLevel)
				srv := newServer(t, func(cfg *Config) { cfg.Log = zap.New(core) })
				srv.SetPolicy(c.policy)
				if c.isInCluster {
					srv.mover = &mover{srv: srv}
				}
				ended, cancel := context.WithCancel(t.Context())
				cancel()
				if err := srv.Run(ended); err != nil {
					t.Fatal(err)
				}
				if got := logs.FilterMessageSnippet("sessions will not move").Len(); got != c.wantWarnings {
					t.Errorf("got %d warnings, want %d", got, c.wantWarnings)
				}
			})
		})
	}
}
