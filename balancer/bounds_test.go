//go:build bounds && full

package balancer

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/tarpit"
)

func TestStopBound(t *testing.T) {
	testenv.Within(t, "the stop", testStop(t), time.Second)
}

func TestKillUnderHeldPollBound(t *testing.T) {
	testenv.Within(t, "answering the polls", testKillUnderHeldPoll(t), 100*time.Millisecond)
}

func TestSlowRequestBound(t *testing.T) {
	testenv.Within(t, "cutting off a slow client", testSlowRequest(t), 2*time.Second)
}

func TestClientOfAPollHangsUpBound(t *testing.T) {
	testenv.Within(t, "passing on a hang-up", testClientOfAPollHangsUp(t), 100*time.Millisecond)
}

func TestClientOverTLSHangsUpBound(t *testing.T) {
	testenv.Within(t, "passing on a hang-up", testClientOverTLSHangsUp(t), 500*time.Millisecond)
}

func TestTunnelsTakeTurnsBound(t *testing.T) {
	testenv.Within(t, "an echo beside a flood", testTunnelsTakeTurns(t), 500*time.Millisecond)
}

func TestTarpitBound(t *testing.T) {
	first, another := testTarpit(t)
	testenv.Within(t, "the first answer", first, tarpit.First/2)
	testenv.Within(t, "the answer to another session", another, tarpit.First)
}

// Few publishes cross the close of an idle connection.
func TestCrossingCloseBound(t *testing.T) {
	if lost, most := testCrossing(t, false), testenv.Ratio(0.1); lost > most && !testenv.Race {
		t.Errorf("%.2f of the publishes failed, beyond %.2f", lost, most)
	}
}
