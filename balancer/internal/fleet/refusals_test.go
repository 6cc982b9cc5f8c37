package fleet

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// A denial expires unless gossip confirms it.
func TestDenialIsForgotten(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b, g := synced(t, at("a", "a", 1, cluster.Up), at("b", "b", 2, cluster.Up))
		a, other := b.comet("a:80"), b.comet("b:80")
		b.fleet.ReportDenied(a, true)
		b.fleet.ReportDenied(other, false)
		b.want("a:80", lifecycle.Draining)
		b.want("b:80", lifecycle.Full)
		b.after(3 * time.Second)
		b.want("a:80", lifecycle.Draining)
		b.want("b:80", lifecycle.Full)
		b.after(5 * time.Second)
		b.want("a:80", lifecycle.Healthy)
		b.want("b:80", lifecycle.Healthy)

		b.fleet.ReportDenied(a, true)
		g.setView(at("a", "a", 1, cluster.Leaving), at("b", "b", 2, cluster.Up))
		b.after(time.Minute)
		b.want("a:80", lifecycle.Draining)
	})
}

// Checks notice that a listed comet is leaving. Its drain ends when it refuses connections, or a new process answers.
func TestListedCometLeavesAndComesBack(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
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

// A denial outweighs a check that began before it.
func TestDenialAfterTheCheckBegan(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b := newBench(t, nil, "http://a:80", "http://b:80")
		b.run()
		a, began := b.comet("a:80"), time.Now()
		time.Sleep(time.Millisecond)
		b.fleet.ReportDenied(a, true)
		b.applyCheck(a, began, healthcheck.OK, "", nil)
		b.want("a:80", lifecycle.Draining)
	})
}

// A full listed comet stays full when it turns out to gossip.
func TestFullUnderAnotherName(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		g := newGossip()
		b := newBench(t, g, "http://a", "http://b")
		b.run()
		g.setView()
		close(g.synced)
		synctest.Wait()
		b.comet("a:80").Resources.(*testResources).full.Store(true)
		b.fleet.ReportFull(b.comet("a:80"), 1)
		b.silent("a:80") // no check ends meanwhile
		g.setView(at("comet-a", "a", 1, cluster.Up))
		b.want("a:80", lifecycle.Full)
		if n := b.counted("full at_limit"); n != 0 || !b.comet("a:80").isFull.Load() {
			t.Errorf("%d times found out under the new name", n)
		}
	})
}
