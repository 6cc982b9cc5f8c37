//go:build e2e && full

package syncs

import "testing"

// Replicas confirm what they have synced to the log of their Raft group.
func TestNothingPrecedesTheSyncOfThreeNodes(t *testing.T) {
	t.Parallel()
	nodes, s := startStore(t, 3)
	for _, n := range nodes {
		delaySyncs(t, n, "$SYS/_js_/S-*/msgs")
	}
	checkNothingPrecedesTheSync(t, s)
}
