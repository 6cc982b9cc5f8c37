//go:build bounds && full

package comet

import "testing"

// A balancer that half-closes a poll gets its answer without clientGonePause.
func TestHalfClosedBound(t *testing.T) {
	for _, secure := range []bool{false, true} {
		if took := testHalfClosed(t, secure, fromBalancer); took >= clientGonePause {
			t.Errorf("TLS %t: a balancer waited %v, want less than %v", secure, took, clientGonePause)
		}
	}
}
