package fleet

import (
	"net/netip"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestEvidence(t *testing.T) {
	at := func(second int) time.Time { return time.Unix(int64(second), 0) }
	ip := func(n int) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, byte(n)}) }
	type add struct {
		ip, session, second int
		enough              bool
	}
	for name, adds := range map[string][]add{
		"three clients":                {{1, 1, 0, false}, {2, 2, 1, false}, {3, 3, 2, true}},
		"one client again and again":   {{1, 1, 0, false}, {1, 1, 1, false}, {1, 1, 2, false}, {1, 1, 3, false}},
		"many sessions of one address": {{1, 1, 0, false}, {1, 2, 1, false}, {1, 3, 2, false}, {1, 4, 3, false}},
		"and one of another":           {{1, 1, 0, false}, {1, 2, 1, false}, {1, 3, 2, false}, {2, 4, 3, false}},
		"and of two others":            {{1, 1, 0, false}, {1, 2, 1, false}, {2, 3, 2, false}, {3, 4, 3, true}},
		"too long ago":                 {{1, 1, 0, false}, {2, 2, 1, false}, {3, 3, 11, false}, {4, 4, 11, true}},
		"once more, later":             {{1, 1, 0, false}, {2, 2, 5, false}, {1, 1, 9, false}, {3, 3, 14, true}},
		"begins anew":                  {{1, 1, 0, false}, {2, 2, 0, false}, {3, 3, 0, true}, {1, 1, 1, false}, {2, 2, 1, false}, {3, 3, 1, true}},
	} {
		var e faultReports
		for i, a := range adds {
			if got := e.add(reporter{ip(a.ip), uint64(a.session)}, at(a.second), 3, 10*time.Second); got != a.enough {
				t.Errorf("%s: %d: %v", name, i, got)
			}
		}
		if len(e.seen) > 3 {
			t.Errorf("%s: %d are remembered", name, len(e.seen))
		}
	}
	var e faultReports
	if e.add(reporter{ip(1), 1}, at(0), 0, time.Second) || e.seen != nil {
		t.Error("off, and it counts")
	}
	if !e.add(reporter{ip(1), 1}, at(0), 1, time.Second) {
		t.Error("one would be enough")
	}
}

// A late fault does not recreate the metrics of a removed comet.
func TestFaultOfTheGone(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b, g := synced(t, at("a", "a", 1, cluster.Up), at("b", "b", 2, cluster.Up))
		a := b.comet("a:80")
		b.fleet.ReportFault(a, FaultReset, &RoutingKeys{})
		if n := b.counted("fault reset"); n != 1 {
			t.Errorf("%d faults", n)
		}
		g.setView(at("b", "b", 2, cluster.Up))
		b.fleet.ReportFault(a, FaultReset, &RoutingKeys{})
		if n := b.counted("fault reset"); n != 0 || b.counts["a"] != nil {
			t.Errorf("%d faults, and %+v", n, b.counts["a"])
		}
	})
}

// Faults seen while a comet was down do not count after it returns. Sessions at one address count as separate
// reporters.
func TestFaultReporters(t *testing.T) {
	of := func(session string) reporter { return (&RoutingKeys{IP: testIP(1), ClientID: session}).reporter() }
	if a := of("a"); a == of("b") || a != of("a") || a == of("") || of("").session != 0 {
		t.Error("sessions are not told apart")
	}
	testenv.Run(t, func(t *testing.T) {
		b, _ := synced(t, at("a", "a", 1, cluster.Up), at("b", "b", 2, cluster.Up))
		a := b.comet("a:80")
		b.refuses("a:80")
		b.fleet.ReportRefused(a)
		need := b.settings.Load().PassiveFailures
		for i := range need - 1 {
			b.fleet.ReportFault(a, FaultReset, &RoutingKeys{IP: testIP(i)})
		}
		b.answers("a:80")
		b.until("a:80", lifecycle.Healthy)
		b.fleet.ReportFault(a, FaultReset, &RoutingKeys{IP: testIP(need)})
		b.want("a:80", lifecycle.Healthy)
		if n := len(a.faults.seen); n != 1 {
			t.Errorf("%d witnesses", n)
		}
	})
}
