//go:build bounds

package comet

import "testing"

// A balancer that lets go of a poll has the answer without the pause that other clients get.
func TestHalfClosedBound(t *testing.T) {
	if took := testHalfClosed(t); took >= clientGonePause {
		t.Errorf("a balancer waited %v", took)
	}
}
