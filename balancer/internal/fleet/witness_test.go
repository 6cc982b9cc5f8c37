package fleet

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// failEverywhere makes the checks of all servers fail, and waits until each has failed enough of them.
func (b *testFleet) failEverywhere(how error) {
	for _, c := range b.fleet.Snapshot().Comets {
		b.fails(c.Addr, how)
	}
	b.after(6 * time.Second)
}

func TestApplicationServerNeedsAWitnessThatTakesItsPages(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(3))
		b.comet("c1:80").NoteApplication(false)
		b.leaves("c2:80")
		b.until("c2:80", lifecycle.Draining)
		b.fails("c0:80", errHealthPage)
		b.after(30 * time.Second)
		b.want("c0:80", lifecycle.Suspect)
		b.comet("c1:80").NoteApplication(true)
		b.after(2 * time.Second)
		b.want("c0:80", lifecycle.Down)
	})
}

func TestPlainWebServerIsNoWitnessEvenAfterALongSilence(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(1))
		b.fails("web:80", errMaintenancePage)
		b.setList("http://c0", "http://web")
		b.silent("c0:80")
		b.after(2 * quietFailureTime)
		b.want("c0:80", lifecycle.Suspect)
	})
}

func TestTrafficElsewhereIsAWitnessOnlyOnceAUserHasFailed(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		b.failEverywhere(responds(healthcheck.ServerError))
		b.serveFor("c1:80", KindBayeux, 2*quietFailureTime)
		b.want("c0:80", lifecycle.Suspect)
		b.handshakes("c0:80", HandshakeError, 1)
		b.after(time.Second)
		b.want("c0:80", lifecycle.Down)
	})
}

func TestServerThatClientsHearFromIsNotGivenUp(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		b.failEverywhere(errSilent)
		for range 2 * quietFailureTime / time.Second {
			b.comet("c0:80").NoteResponse()
			b.serveFor("c1:80", KindBayeux, time.Second)
		}
		b.want("c0:80", lifecycle.Suspect)
	})
}

func TestServerThatServesUsersKeepsThemWhileAllChecksFail(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		b.silent("c0:80")
		b.fails("c1:80", errHealthPage)
		b.serveFor("c0:80", KindBayeux, time.Minute)
		if got := b.counted("down checks_failed"); got != 0 {
			t.Errorf("servers were marked down %d times, want never", got)
		}
	})
}

func TestBrokenServerGetsTimeToRecoverFromACommonOutage(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		b.failEverywhere(responds(healthcheck.ServerError))
		b.comet("c0:80").NoteFailed(KindBayeux)
		b.answers("c1:80")
		b.after(witnessTime - time.Millisecond)
		b.want("c0:80", lifecycle.Suspect)
		b.after(time.Second)
		b.want("c0:80", lifecycle.Down)
	})
}
