//go:build e2e

package e2e

import (
	"strconv"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// A comet that leaves in order under load sends its clients away with all that was
// queued for them, at the rate that it was told. They miss what is published until they have subscribed
// elsewhere. No request of a visitor fails, neither then nor when the comet comes back.
func TestDrainingCometLosesOnlyTheMove(t *testing.T) {
	const (
		drainTimeout = 30 * time.Second
		rate         = 20 // clients a second
	)
	c := cloud.New(t)
	leaves := c.Comet("comet-1", "--drain-timeout", drainTimeout.String(), "--drain-rate", strconv.Itoa(rate), withoutMoves)
	stays := c.Comet("comet-2")
	b := c.Balancer("balancer")
	b.Covers(leaves, stays)

	visitors := newCrowd(t, b, "22", 0)
	visitors.visited(4, wholeVisit)
	var sessions float64
	var took time.Duration
	r := audit(t, b.URL(), 64, func() {
		sessions = leaves.Sessions()
		began := time.Now()
		if status := leaves.Stop(drainTimeout + proc.Patience); status != 0 {
			t.Errorf("the comet ended with %d", status)
		}
		took = time.Since(began)
		b.Covers(c.Comet(leaves.Name, "--listen", leaves.Listen))
	})
	visitors.end()
	wantOnlyTheMove(t, r)
	sent := time.Duration(sessions / rate * float64(time.Second)) // how long sending them away takes
	if latest := sent + testenv.Bound(2*time.Second); took < sent/2 || took > latest {
		t.Errorf("the comet ended after %v; sending %v clients away takes %v, so %v to %v is right", took, sessions, sent, sent/2, latest)
	}
}

// Who is sent away by a comet that dies misses what is published until it has subscribed elsewhere, too. A WebSocket client
// has a pause of its own of a second; who polls has none.
func TestKilledCometLosesOnlyTheMove(t *testing.T) {
	c := cloud.New(t)
	comets := c.Comets(3)
	b := c.Balancer("balancer")
	b.Covers(comets...)
	wantOnlyTheMove(t, audit(t, b.URL(), 60, comets[0].Kill))
}

// withoutMoves is for the tests of clients that have to handshake. Package moves tests sessions that continue.
const withoutMoves = "--move-sessions=false"
