//go:build e2e

package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/wire"
)

// A comet that comes back under its name, at another address, gets clients again.
func TestKilledCometComesBackElsewhere(t *testing.T) {
	t.Parallel()
	c := cloud.New(t)
	comets := c.Comets(3)
	b := c.Balancer("balancer")
	b.Covers(comets...)
	byAddress := c.Balancer("by-address", "--place", "ip")
	byAddress.Covers(comets...)
	comets[1].Kill()
	back := c.Comet("comet-2")
	if back.Listen == comets[1].Listen {
		t.Fatalf("the same address %s again", back.Listen)
	}
	comets[1] = back
	b.Covers(comets...)
	c.Linked(comets...)

	// Its sockets too: an address that the first incarnation had is its again. By load,
	// during its slow start, it might get none of them.
	byAddress.Covers(back)
	before := back.Handshakes()
	for i := range 24 {
		s := wire.MustOpen(t, byAddress.URL(), fmt.Sprintf("127.0.11.%d", i+1))
		s.MustHandshake()
		s.Close()
	}
	if back.Handshakes() == before {
		t.Error("none of 24 addresses goes to the comet that came back")
	}
}

// absence is longer than the gossip remembers its dead (cluster.Config.DeadGossip,
// 30 s): after it, only those who go on dialling find the one that comes back.
const absence = 33 * time.Second

// A balancer and comets whose seed has gone find it when it is back at its
// address, though it knows nobody.
func TestSeedComesBackAfterLongAbsence(t *testing.T) {
	t.Parallel()
	c := cloud.New(t)
	seed := c.Comet("seed")
	others := []*cloud.Comet{c.Comet("comet-2"), c.Comet("comet-3")}
	b := c.Balancer("balancer", "--join", seed.Gossip)
	b.Covers(seed, others[0], others[1])
	seed.Kill()
	gone := time.NewTimer(absence)
	defer gone.Stop()
	b.Covers(others...)
	// Not a wait for something to become true: the absence is what is tested.
	<-gone.C
	c.Seeds = nil
	again := c.Comet("seed", "--gossip", seed.Gossip)
	b.Covers(again, others[0], others[1])
	c.Linked(again, others[0], others[1])
}
