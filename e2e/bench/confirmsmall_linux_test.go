//go:build e2e && full

package bench

import (
	"strings"
	"testing"
)

// TestSmallConfirmRuns is TestConfirm for a few seconds. It asserts no figure, only that every load can be measured.
func TestSmallConfirmRuns(t *testing.T) {
	table := measureConfirms(t, 1, 1)
	if strings.Contains(table, "NaN") || strings.Contains(table, "Inf") {
		t.Error("a load has no figure")
	}
	t.Logf("\n%s", table)
}
