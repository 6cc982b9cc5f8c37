//go:build bounds

package comet

import "testing"

// A balancer that half-closes a poll gets its answer without clientGonePause.
func TestHalfClosedBound(t *testing.T) {
	if took := testHalfClosed(t); took >= clientGonePause {
		t.Errorf("a balancer waited %v", took)
	}
}
