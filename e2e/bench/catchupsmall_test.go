//go:build e2e && full

package bench

import "testing"

// TestSmallCatchUpRuns is TestCatchUp with few messages. It asserts no figure, only that each client gets them all.
func TestSmallCatchUpRuns(t *testing.T) {
	t.Logf("\n%s", compareCatchUp(t, 1000, 1))
}
