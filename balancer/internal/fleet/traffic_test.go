package fleet

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// wantFinding checks what the status says of the first server after its next check.
func (b *testFleet) wantFinding(want grade) {
	b.t.Helper()
	b.after(time.Second)
	if got := b.fleet.Status()[0].Finding; got != findings[want] {
		b.t.Errorf("got the finding %q, want %q", got, findings[want])
	}
}

func TestHandshakesShowWhetherAServerWorksUntilItsChecksChange(t *testing.T) {
	t.Parallel()
	for result, want := range map[HandshakeResult]grade{HandshakeAccepted: gradeServing, HandshakeError: gradeErrors, HandshakeDenied: gradeUnproven} {
		testenv.Run(t, func(t *testing.T) {
			b := startSettled(t, hosts(1))
			b.failEverywhere(responds(healthcheck.ServerError))
			b.handshakes("c0:80", result, 1)
			b.wantFinding(want)
			b.answers("c0:80")
			b.after(time.Second)
			b.fails("c0:80", responds(healthcheck.ServerError))
			b.after(time.Second)
			b.wantFinding(gradeUnproven)
		})
	}
}

func TestItTakesSeveralClientsToDiscreditAnEndpointThatReplies(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(1))
		b.failEverywhere(errHealthPage)
		b.handshakes("c0:80", HandshakeError, 4)
		b.wantFinding(gradeServing)
		b.handshakes("c0:80", HandshakeError, 1)
		b.wantFinding(gradeErrors)
	})
}

func TestPagesGoToAServerWithErrorsRatherThanToASilentOne(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		b.silent("c0:80")
		b.fails("c1:80", responds(healthcheck.ServerError))
		b.after(6 * time.Second)
		b.comet("c1:80").NoteFailed(KindAppRequest)
		b.after(time.Second)
		b.wantAppRequestsAt("c1:80")
	})
}

func TestNewBrowsersAreNotTiedToAServerThatFailsSessions(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		b.failEverywhere(responds(healthcheck.ServerError))
		b.comet("c0:80").NoteFailed(KindBayeux)
		b.serveFor("c0:80", KindAppRequest, time.Second)
		b.serveFor("c1:80", KindAppRequest, time.Second)
		b.wantAppRequestsAt("c1:80")
		b.wantAppRequestWithAffinity(b.comet("c0:80"), "c0:80")
	})
}

func TestRestartedServerKeepsItsUsersUntilTheyGetErrors(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		b.failEverywhere(errRefused)
		b.failEverywhere(responds(healthcheck.ServerError))
		b.want("c0:80", lifecycle.Suspect)
		b.serveFor("c1:80", KindAppRequest, time.Second)
		b.wantAppRequestWithAffinity(b.comet("c0:80"), "c0:80")
		b.comet("c0:80").NoteFailed(KindAppRequest)
		b.after(time.Second)
		b.wantAppRequestWithAffinity(b.comet("c0:80"), "c1:80")
	})
}
