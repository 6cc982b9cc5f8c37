//go:build e2e && full

package bench

import "testing"

// TestSmallFailoverRuns is one round of TestFailover. It asserts no figure, only that clients are hit and all come back.
func TestSmallFailoverRuns(t *testing.T) {
	t.Logf("\n%s", measureFailovers(t, 1, failovers(t, 100)))
}

// TestSmallMovesRun is one round of TestMoves. It asserts no figure either.
func TestSmallMovesRun(t *testing.T) {
	t.Logf("\n%s", measureMoves(t, 1, 100))
}
