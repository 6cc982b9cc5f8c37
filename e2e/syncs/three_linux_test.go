//go:build e2e && full

package syncs

import (
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
)

// Replicas confirm what they have synced to the log of their Raft group.
func TestNothingPrecedesTheSyncOfThreeNodes(t *testing.T) {
	t.Parallel()
	cloud.ForEachLogKind(t, func(t *testing.T, kind cloud.LogKind) {
		nodes, s := startStore(t, 3, kind)
		for _, n := range nodes {
			delaySyncs(t, n, "$SYS/_js_/S-*/msgs")
		}
		checkNothingPrecedesTheSync(t, s, kind)
	})
}
