//go:build e2e

package foreign

import (
	"fmt"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

// Checks by a whole session are served by the servers of others as a client's is: with
// the cookie that they gave it, and none is unknown.
func checksBySession(t *testing.T, _ string, servers []*peer.Server) {
	b := front(t, servers, "--check", "bayeux", "--check-interval", "50ms",
		"--check-timeout", "20s") // no check is to fail because the machine is busy
	before := counters(servers)
	proc.Until(t, proc.Patience, "each server is checked", func() error {
		for i, s := range servers {
			if n := s.Counters().Handshakes - before[i].Handshakes; n < 20 {
				return fmt.Errorf("%d handshakes", n)
			}
		}
		return nil
	})
	for i, s := range servers {
		if n := s.Counters().Unknown - before[i].Unknown; n != 0 {
			t.Errorf("%d unknown sessions", n)
		}
	}
	if n := b.Counter("halley_balancer_comets", `state="healthy"`); n != float64(len(servers)) {
		t.Errorf("%v servers are healthy", n)
	}
	if n := b.Counter("halley_balancer_checks_total", `result="failed"`); n != 0 {
		t.Errorf("%v checks failed", n)
	}
}
