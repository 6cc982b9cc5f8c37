package fleet

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestWhatInterruptsAStreakOfErrors(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		between func(*testFleet)
		want    lifecycle.State
	}{
		"a denial":    {func(b *testFleet) { b.handshakes("c0:80", HandshakeDenied, 1) }, lifecycle.Suspect},
		"a long time": {func(b *testFleet) { b.after(recentTime + 2*time.Second) }, lifecycle.Healthy},
		"a restart": {func(b *testFleet) {
			b.fleet.ReportRefused(b.comet("c0:80"))
			b.after(5 * time.Second)
		}, lifecycle.Healthy},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				b := startSettled(t, hosts(2))
				b.handshakes("c0:80", HandshakeError, 4)
				c.between(b)
				b.handshakes("c0:80", HandshakeError, 1)
				b.handshakes("c1:80", HandshakeAccepted, 1)
				b.want("c0:80", c.want)
			})
		})
	}
}

// Where all servers fail every other handshake, one of them soon has a streak by chance.
func TestPeerThatOftenFailsDoesNoBetter(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		for range 10 {
			for _, addr := range []string{"c0:80", "c1:80"} {
				b.handshakes(addr, HandshakeError, 1)
				b.handshakes(addr, HandshakeAccepted, 1)
			}
		}
		b.handshakes("c0:80", HandshakeError, 5)
		b.handshakes("c1:80", HandshakeAccepted, 1)
		b.want("c0:80", lifecycle.Healthy)
	})
}

func TestOnlyTheLatestFinishedHandshakesCount(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(1))
		b.handshakes("c0:80", HandshakeDenied, 10)
		b.handshakes("c0:80", HandshakeAccepted, maxRecent)
		b.handshakes("c0:80", HandshakeUnknown, 10)
		b.after(2 * handshakeTimeout)
		if got, want := b.fleet.Status()[0].Handshakes, (HandshakeCounts{Accepted: maxRecent}); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}
