package simcloud_test

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/simcloud"
)

// The dead comet's sessions at the others outlive it by 10 s, and must not keep a user's session from moving.
func TestStopAfterACrashMovesPromptly(t *testing.T) {
	t.Parallel()
	runMove(t, clientKinds[0], true, 0, func(m *disturbedMove) {
		m.others[0].Kill()
		m.others = []*simcloud.Comet{m.others[1]}
		began := time.Now()
		m.awaitMoment()
		m.awaitEnd()
		if took := time.Since(began); took > 6*time.Second {
			m.Errorf("the stop took %v, want at most 6s", took)
		}
		m.finish(m.client)
		m.expectContinued(m.client)
	})
}
