//go:build e2e && full

package bench

import (
	"strings"
	"testing"
	"time"
)

// TestSmallConfirmRuns is TestConfirm with few clients. It asserts no figure, only that all messages come and no session ends.
func TestSmallConfirmRuns(t *testing.T) {
	loads := confirmLoads(50, 200*time.Millisecond, time.Second)
	tab := compareConfirm(t, loads, 1)
	for _, l := range loads {
		if !strings.Contains(tab, l.text) {
			t.Errorf("no row %q", l.text)
		}
	}
	t.Logf("\n%s", tab)
}
