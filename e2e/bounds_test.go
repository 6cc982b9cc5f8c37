//go:build e2e && bounds && full

package e2e

import (
	"testing"
	"time"
)

// The pause, two checks of 300 ms, and the pause between them; the rest is a busy machine's.
func TestStandstillOfACometBound(t *testing.T) {
	if took := standstill(t, "300ms"); took > 4*time.Second {
		t.Errorf("the held poll was answered after %v", took)
	}
}
