package fleet

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/cluster"
)

// What the gossip does not confirm is forgotten after a while; what it does is not.
func TestDenialIsForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, g := synced(t, at("a", "a", 1, cluster.Up), at("b", "b", 2, cluster.Up))
		a, other := b.comet("a:80"), b.comet("b:80")
		b.fleet.Denied(a, true)
		b.fleet.Denied(other, false)
		b.want("a:80", lifecycle.Draining)
		b.want("b:80", lifecycle.Full)
		b.after(3 * time.Second)
		b.want("a:80", lifecycle.Draining)
		b.want("b:80", lifecycle.Full)
		b.after(5 * time.Second)
		b.want("a:80", lifecycle.Healthy)
		b.want("b:80", lifecycle.Healthy)

		b.fleet.Denied(a, true)
		g.says(at("a", "a", 1, cluster.Leaving), at("b", "b", 2, cluster.Up))
		b.after(time.Minute)
		b.want("a:80", lifecycle.Draining)
	})
}

// Checks find out that a listed comet leaves, so WebSockets go elsewhere, too. Its goodbye is over when nothing listens there any
// more, and when it says no more that it leaves: another process has its address.
func TestListedCometLeavesAndComesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, nil, "http://a:80", "http://b:80")
		b.run()
		b.leaves("a:80")
		b.until("a:80", lifecycle.Draining)
		b.after(time.Minute)
		b.want("a:80", lifecycle.Draining)

		b.refuses("a:80")
		b.until("a:80", lifecycle.Down)
		b.answers("a:80")
		b.until("a:80", lifecycle.Healthy)

		b.leaves("a:80")
		b.until("a:80", lifecycle.Draining)
		began := time.Now()
		b.answers("a:80")
		b.until("a:80", lifecycle.Healthy)
		if took := time.Since(began); took > 2*b.settings.Load().CheckInterval {
			t.Errorf("after %v", took)
		}
	})
}

// What a client was told after a check had been sent is newer than the answer to that check.
func TestDenialAfterTheCheckBegan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, nil, "http://a:80", "http://b:80")
		b.run()
		a, began := b.comet("a:80"), time.Now()
		<-time.After(time.Millisecond)
		b.fleet.Denied(a, true)
		b.fleet.checkEnded(a, began, healthcheck.OK, "", nil)
		b.want("a:80", lifecycle.Draining)
	})
}

// A full comet of the list that turns out to gossip is full still, and nobody has to find that out anew.
func TestFullUnderAnotherName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGossip()
		b := newBench(t, g, "http://a", "http://b")
		b.run()
		g.says()
		close(g.synced)
		synctest.Wait()
		b.comet("a:80").Backend.(*testBackend).full.Store(true)
		b.fleet.Full(b.comet("a:80"), 1)
		b.silent("a:80") // no check ends meanwhile
		g.says(at("comet-a", "a", 1, cluster.Up))
		b.want("a:80", lifecycle.Full)
		if n := b.counted("full at_limit"); n != 0 || !b.comet("a:80").isFull.Load() {
			t.Errorf("%d times found out under the new name", n)
		}
	})
}
