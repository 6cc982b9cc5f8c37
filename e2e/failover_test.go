//go:build e2e

package e2e

import (
	"fmt"
	"testing"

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
