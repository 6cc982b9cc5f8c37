//go:build e2e && full

package bench

import (
	"slices"
	"testing"
	"time"
)

// TestSmallFailoverRuns is one round of TestFailover. It asserts no figure, only that clients are hit and all come back.
func TestSmallFailoverRuns(t *testing.T) {
	t.Logf("\n%s", measureFailovers(t, 1, failovers(t, 100)))
}

// TestSmallMovesRun is one round of TestMoves. It asserts no figure either.
func TestSmallMovesRun(t *testing.T) {
	t.Logf("\n%s", measureMoves(t, 1, 100))
}

// TestSmallStormsRun is one round of TestStorm, likewise.
func TestSmallStormsRun(t *testing.T) {
	small := slices.Clone(storms)
	for i := range small {
		small[i].clients = 100
		small[i].age = time.Second
		small[i].watch = 2 * time.Second
	}
	t.Logf("\n%s", measureStorms(t, 1, small))
}
