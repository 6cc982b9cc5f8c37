//go:build e2e && full

package bench

import (
	"strings"
	"testing"
	"time"
)

// TestSmallLinkRuns is TestLink for a few seconds. It asserts no figure, only that all messages come, once and in order.
func TestSmallLinkRuns(t *testing.T) {
	tab := measureLinks(t, 1, 100*time.Millisecond, 500*time.Millisecond)
	for _, l := range linkLoads {
		if !strings.Contains(tab, l.row) {
			t.Errorf("no row %q", l.row)
		}
	}
	t.Logf("\n%s", tab)
}
