//go:build e2e && full

package bench

import (
	"testing"
	"time"
)

// TestSmallCentrifugoRuns is TestCentrifugo with few clients. It asserts no figure, only that all messages come once.
func TestSmallCentrifugoRuns(t *testing.T) {
	t.Logf("\n%s", compareClouds(t, cloudLoads, 1, loadSize{span: 200 * time.Millisecond, divisor: 50}))
}
