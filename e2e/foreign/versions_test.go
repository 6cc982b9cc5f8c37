//go:build e2e && full

package foreign

import (
	"testing"

	"github.com/halleycomet/halley/e2e/internal/peer"
)

func TestOlderVersions(t *testing.T) {
	peer.Repeat(t, "node7", TestFleet, TestRollingRestart, TestFailover, TestStandstill)
	peer.Repeat(t, "node8", TestFleet, TestRollingRestart, TestFailover, TestStandstill, TestSecureFleet)
}
