package drain

import (
	"encoding/json"
	"strconv"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/cluster"
)

func withPeer(f *fixture) {
	peer := cluster.Node{Name: "peer", Tag: "peer", Role: cluster.RoleBalancer, State: cluster.Up}
	f.gossip.view.Nodes = append(f.gossip.view.Nodes, peer)
}

// hear delivers a report of the peer.
func (f *fixture) hear(r peerReport) {
	f.t.Helper()
	r.From = "peer"
	r.Orders.Clock = f.fleet.Now()
	message, err := json.Marshal(r)
	if err != nil {
		f.t.Fatal(err)
	}
	f.receiveReport(message)
}

func TestPeersOrderBeginsADrainWhoseProgressIsReported(t *testing.T) {
	run(t, withPeer, func(t *testing.T, f *fixture) {
		orders := map[string]fleet.DrainOrder{"a": {Kind: fleet.MoveClients, At: f.fleet.Now()}}
		f.hear(peerReport{Ready: true, Orders: fleet.DrainOrders{Comets: orders}, Drains: map[string]Progress{"a": {Moved: 3}}})
		pass(time.Second)
		var sent peerReport
		if err := json.Unmarshal(*f.gossip.sent.Load(), &sent); err != nil || f.Status(f.a) == nil || sent.Drains["a"].Moved != 7 {
			t.Errorf("got the report %+v and the error %v, want a drain of a with the owner's progress", sent, err)
		}
		if p := f.Peers()[0]; !p.IsCurrent || p.Drains["a"].Moved != 3 {
			t.Errorf("got %+v, want a current peer with its own progress", p)
		}
		f.undrain(f.a)
		if f.Peers()[0].IsCurrent {
			t.Error("the peer is current, but has not confirmed the undrain")
		}
	})
}

func TestPeerThatDropsLabelsIsCurrent(t *testing.T) {
	run(t, withPeer, func(t *testing.T, f *fixture) {
		at := f.fleet.Now()
		for _, label := range []string{"java-1", ""} {
			orders := map[string]fleet.DrainOrder{"a": {Kind: fleet.MoveClients, At: at, Label: label}}
			f.hear(peerReport{Ready: true, Orders: fleet.DrainOrders{Comets: orders}})
			if !f.Peers()[0].IsCurrent {
				t.Errorf("the peer is behind, but has confirmed the drain with the label %q", label)
			}
		}
	})
}

func TestRebalancingWaitsForThatOfAPeer(t *testing.T) {
	run(t, withPeer, func(t *testing.T, f *fixture) {
		tunnels := f.openTunnels(2)
		f.hear(peerReport{Ready: true, rebalanceReport: rebalanceReport{Queued: f.fleet.Now()}})
		pass(time.Second)
		f.rebalance()
		pass(2 * untilFirstRound)
		if len(closedOf(tunnels)) > 0 {
			t.Error("a client was moved while the peer rebalances")
		}
		f.hear(peerReport{Ready: true})
		pass(untilFirstRound)
		if got := len(closedOf(tunnels)); got != 1 {
			t.Errorf("got %d moved clients after the peer has finished, want 1", got)
		}
	})
}

func FuzzReportOfAnotherBalancer(f *testing.F) {
	f.Add([]byte(`{"from":"b","orders":{"clock":2,"comets":{"a":{"kind":2,"at":2}}},"rebalance":{"at":1,"to":["own"]},"drains":{"a":{}}}`))
	m := newFixture(f, nil)
	f.Fuzz(func(t *testing.T, text []byte) {
		m.receiveReport(text)
		if len(m.peers.reports) > maxPeers || len(m.buildReport().Orders.Comets) > 2*fleet.MaxOrders {
			t.Error("the state has outgrown its limits")
		}
	})
}

func TestOvertakenReportIsIgnored(t *testing.T) {
	t.Parallel()
	peers := newPeerSet(nil)
	later := &peerReport{From: "peer", Orders: fleet.DrainOrders{Clock: 2}, received: time.Now()}
	peers.keepReport(later)
	peers.keepReport(&peerReport{From: "peer", Orders: fleet.DrainOrders{Clock: 1}, received: time.Now()})
	if got := peers.findReport("peer"); got != later {
		t.Errorf("got the report %+v, want %+v", got, later)
	}
}

func TestReportsAreKeptInBoundedNumber(t *testing.T) {
	t.Parallel()
	peers := newPeerSet(nil)
	for n := range maxPeers + 1 {
		peers.keepReport(&peerReport{From: strconv.Itoa(n), received: time.Now()})
	}
	if got := len(peers.reports); got != maxPeers {
		t.Errorf("got %d reports, want %d", got, maxPeers)
	}
}
