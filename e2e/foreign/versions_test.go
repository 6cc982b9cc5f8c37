//go:build e2e && full

package foreign

import (
	"testing"

	"github.com/halleycomet/halley/e2e/internal/peer"
)

func TestOlderVersions(t *testing.T) {
	for _, project := range []string{"node7", "node8"} {
		peer.Repeat(t, project, TestFleet, TestRollingRestart, TestFailover, TestStandstill)
	}
	peer.Repeat(t, "node8", TestSecureFleet)
}
