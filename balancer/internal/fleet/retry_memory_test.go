package fleet

import (
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestFailureIsNotRememberedForAnotherClientOfItsSlot(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		var failed failedClients
		failed.add(1)
		if own, other := failed.has(1), failed.has(RetryKey(1+len(failed))); !own || other {
			t.Errorf("remembered for the client: %v, for another: %v; want true and false", own, other)
		}
	})
}

func TestWebSocketThatHasFailedEverywhereStaysAtItsServer(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		leavesAfterFailureAt := func(addr string) bool {
			const retry = 1
			b.fleet.BeginHandshake(b.comet(addr), testClient(1), retry).End(HandshakeError)
			return b.fleet.Shuns(b.comet(addr), testKey(1), retry)
		}
		if first, last := leavesAfterFailureAt("c0:80"), leavesAfterFailureAt("c1:80"); !first || last {
			t.Errorf("it leaves the first server: %v, the last: %v; want true and false", first, last)
		}
	})
}
