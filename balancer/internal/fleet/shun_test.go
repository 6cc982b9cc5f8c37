package fleet

import (
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestServerIsShunnedOnlyForAnAddressThatMayDoBetterElsewhere(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		isShunnedFor := func(ip int) bool { return b.fleet.Snapshot().Shuns(b.comet("c0:80"), testKey(ip), 0) }
		b.handshakesFrom(1, "c0:80", HandshakeError, 5)
		if own, other := isShunnedFor(1), isShunnedFor(2); !own || other {
			t.Errorf("shunned for the failing address: %v, for another: %v; want true and false", own, other)
		}
		b.handshakesFrom(1, "c1:80", HandshakeError, 5)
		if isShunnedFor(1) {
			t.Error("the server is shunned for an address that fails everywhere")
		}
	})
}
