package balancer

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/tunnel"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/movewire"
)

func TestWebSocketThatStaysOpenCountsWhenItsSessionHasLeft(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		b, left, other, _ := fleetOfTwo(t, quickConfig(), newBayeuxServer(time.Minute))
		b.drain(left)
		owner := &tunnelOwner{comet: b.comet(left), socket: new(webSocket), isDetached: true, absence: movewire.Finished}
		rq := &request{wait: waitState{socket: owner.socket}}
		release := func() { b.drains.noteTunnelEnd(owner, nil, tunnel.Draining) }
		expect := func(after string, want int64) {
			t.Helper()
			time.Sleep(2 * releaseOutcomeTime)
			if got := b.progress(left).Tunnels; got != want {
				t.Errorf("got %d moved clients after %s, want %d", got, after, want)
			}
		}
		release()
		b.drains.noteSessionFound(rq, owner.comet, owner.comet)
		expect("the session was taken back", 0)
		release()
		b.drains.noteSessionFound(rq, owner.comet, b.comet(other))
		b.drains.noteSessionFound(rq, owner.comet, b.comet(other))
		expect("its move", 1)
		owner.socket = new(webSocket)
		release()
		expect("the failed move of another", 2)
	})
}
