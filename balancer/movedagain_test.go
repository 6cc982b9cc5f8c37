package balancer

import (
	"net/netip"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
)

// A client that one rolling restart after another moves would come back later each time.
func TestMoveByADrainDoesNotSlowTheNextSession(t *testing.T) {
	t.Parallel()
	leaving, other := newFakeComet(t, "a", ok), newFakeComet(t, "b", ok)
	b := run(t, quick(), gossipOf(leaving, other))
	if err := b.Drain("a", true); err != nil {
		t.Fatal(err)
	}
	b.untilState(leaving, lifecycle.Draining)
	ip, moved, next := netip.MustParseAddr("127.0.0.1"), leaving.clientID(), other.clientID()
	b.shortLived.began(ip, moved, time.Now())
	b.slowLoser(&request{conf: b.live.now.Load(), RoutingKeys: fleet.RoutingKeys{IP: ip, ClientID: moved}})
	b.shortLived.began(ip, next, time.Now())
	if b.shortLived.slows(next) {
		t.Error("the move counts as a loss")
	}
}
