//go:build e2e

package e2e

import (
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

// All comets are restarted, one after the other, under load. No request fails, and
// clients miss only what is published while they move.
func TestRollingRestart(t *testing.T) {
	const drainTimeout = 20 * time.Second
	c := cloud.New(t)
	flags := []string{"--drain-timeout", drainTimeout.String(), "--drain-rate", "50", withoutMoves}
	comets := make([]*cloud.Comet, 3)
	for i := range comets {
		comets[i] = c.Comet(fmt.Sprintf("comet-%d", i+1), flags...)
	}
	c.Linked(comets...)
	b := c.Balancer("balancer")
	b.Covers(comets...)

	visitors := newCrowd(t, b, "22", 0)
	visitors.visited(4, wholeVisit)
	r := audit(t, b.URL(), 48, func() {
		for i, old := range comets {
			if status := old.Stop(drainTimeout + proc.Patience); status != 0 {
				t.Errorf("%s ended with %d", old.Name, status)
			}
			_, port, err := net.SplitHostPort(old.Listen)
			if err != nil {
				t.Error(err)
				return
			}
			comets[i] = c.Comet(old.Name, append([]string{"--listen", "127.0.0.1:" + port}, flags...)...)
			c.Linked(comets...)
			b.Covers(comets[i])
		}
	})
	visitors.end()
	wantOnlyTheMove(t, r)
}
