//go:build e2e && full

package bench

import (
	"strings"
	"testing"
	"time"
)

// TestSmallPushRuns is TestPush with few clients. It asserts no figure, only that all messages come, once and in order.
func TestSmallPushRuns(t *testing.T) {
	const clients, warm, measured = 50, 200 * time.Millisecond, time.Second
	loads := pushLoads(pacedConfig(clients, warm, measured), saturatedConfig(clients, warm, measured), idleConfig(clients, warm))
	tab := comparePush(t, loads, 1)
	for _, r := range pushRows {
		if !strings.Contains(tab, r.text) {
			t.Errorf("no row %q", r.text)
		}
	}
	t.Logf("\n%s", tab)
}
