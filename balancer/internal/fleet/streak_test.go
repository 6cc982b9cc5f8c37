package fleet

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// handshakesFrom is handshakes for clients that all have the address testIP(ip).
func (b *testFleet) handshakesFrom(ip int, addr string, result HandshakeResult, n int) {
	for id := range uint64(n) {
		time.Sleep(time.Millisecond)
		b.fleet.BeginHandshake(b.comet(addr), Client{ID: id, Address: testKey(ip)}, 0).End(result)
	}
}

func TestWhichFailuresShowThatAServerLetsNoUsersIn(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		happens func(*testFleet)
		fails   bool
	}{
		"several addresses": {func(b *testFleet) { b.handshakes("c0:80", HandshakeError, 5) }, true},
		"several addresses, long ago": {func(b *testFleet) {
			b.handshakes("c0:80", HandshakeError, 5)
			b.after(failureMemory + 2*time.Second)
		}, false},
		"one address": {func(b *testFleet) { b.handshakesFrom(1, "c0:80", HandshakeError, 5) }, false},
		"mostly one address": {func(b *testFleet) {
			b.handshakesFrom(1, "c0:80", HandshakeError, 3)
			b.handshakes("c0:80", HandshakeError, 2)
		}, false},
		"one address that has got in before": {func(b *testFleet) {
			b.handshakesFrom(1, "c0:80", HandshakeAccepted, 1)
			b.handshakesFrom(1, "c0:80", HandshakeError, 5)
		}, false},
		"the address of some users": {func(b *testFleet) {
			b.handshakes("c0:80", HandshakeAccepted, 6)
			b.handshakesFrom(1, "c0:80", HandshakeAccepted, 5)
			b.handshakesFrom(1, "c0:80", HandshakeError, 5)
		}, false},
		"the address of most users": {func(b *testFleet) {
			b.handshakesFrom(1, "c0:80", HandshakeAccepted, 5)
			b.handshakesFrom(1, "c0:80", HandshakeError, 5)
		}, true},
	} {
		testenv.Run(t, func(t *testing.T) {
			b := startSettled(t, hosts(1))
			c.happens(b)
			if got := b.fleet.Status()[0]; got.FailsClients != c.fails || got.LetsUsersIn() == c.fails {
				t.Errorf("%s: fails clients: %v, lets users in: %v; want %v and %v", name, got.FailsClients, got.LetsUsersIn(), c.fails, !c.fails)
			}
		})
	}
}

func TestOneAddressTakesAServerOutOnlyByGettingInElsewhereAfterwards(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		b.handshakesFrom(1, "c1:80", HandshakeAccepted, 1)
		b.handshakesFrom(1, "c0:80", HandshakeError, 5)
		b.after(2 * comparisonTime)
		b.handshakesFrom(2, "c1:80", HandshakeAccepted, 1)
		b.want("c0:80", lifecycle.Healthy)
		b.handshakesFrom(1, "c1:80", HandshakeAccepted, 1)
		b.want("c0:80", lifecycle.Suspect)
	})
}
