//go:build e2e && bounds && full

package foreign

import (
	"fmt"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// Who had a poll held at a killed server handshakes at once: no pause of the client's own, which
// is a second, comes in between.
func TestFailoverBound(t *testing.T) {
	each(t, func(t *testing.T, kind string) {
		for i, keys := range []string{"client-id,cookie,ip", "ip"} {
			t.Run(keys, func(t *testing.T) {
				f := failover{kind: kind, net: fmt.Sprint(37 + i), flags: []string{"--keys", keys}}
				_, slowest := f.run(t, (*peer.Server).Kill)
				within(t, slowest, 500*time.Millisecond)
			})
		}
	})
}

// A server that stands still is found out by two checks, which wait for 500 ms here.
func TestStandstillBound(t *testing.T) {
	each(t, func(t *testing.T, kind string) {
		f := failover{kind: kind, net: "43", flags: []string{"--check-timeout", "500ms", "--check-interval", "500ms"}}
		within(t, f.standstill(t), 4*time.Second)
	})
}

func within(t *testing.T, slowest, limit time.Duration) {
	t.Helper()
	if limit = testenv.Bound(limit); slowest > limit {
		t.Errorf("the last client had a new session after %v, want %v", slowest, limit)
	}
}
