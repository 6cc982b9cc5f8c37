//go:build e2e

package node

import (
	"fmt"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/cut"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

// Two balancers share one address, and one of them is killed under load. Its clients continue their sessions through the other,
// and get each message once. They use acknowledgements, because a message in transit would rightly end their sessions otherwise.
func TestKilledBalancer(t *testing.T) {
	proc.Repeats(t, "the rows of TestAnswers in which a balancer is killed or relieved")
	c := cloud.New(t)
	comets := c.Comets(3)
	b1, b2 := c.Balancer("balancer-1"), c.Balancer("balancer-2")
	b1.Covers(comets...)
	b2.Covers(comets...)
	front := cut.New(t, b1.Listen)
	before := handshakes(comets)
	lost := 0.0
	for _, m := range comets {
		lost += m.Unknown()
	}
	options := clients()
	for i := range options {
		options[i].Ack = true
	}
	all := start(t, "http://"+front.Addr()+cloud.Path, "72", ticks, options)
	ticker := startTicker(t, comets[0], all...)

	marks := map[*peer.Client]int{}
	for _, p := range all {
		marks[p] = p.Mark()
	}
	front.Retarget(b2.Listen)
	b1.Kill()
	// One between two polls at that moment does not even notice.
	for _, p := range all {
		proc.Until(t, proc.Patience, p.Name+" hears again", func() error {
			heard := 0
			for _, e := range p.All()[marks[p]:] {
				if e.Event == "message" {
					heard++
				}
			}
			if heard < 100 {
				return fmt.Errorf("%d messages since", heard)
			}
			return nil
		})
	}
	verdicts := ticker.finish()
	for i, p := range all {
		if err := verdicts[i].ErrUnlessContinued(); err != nil {
			t.Error(err)
		}
		first := p.Handshaken(proc.Patience, 0).ClientID
		for _, e := range p.All() {
			if e.Event == "connected" && e.ClientID != first {
				t.Errorf("%s had session %s, and has %s now", p.Name, first, e.ClientID)
			}
		}
		if p.Times("handshake") != 1 {
			t.Errorf("%s handshook again: %s", p.Name, events(p, marks[p]))
		}
		// A client that was between two connects opens a new socket without reporting a failure, or that it is connected again.
		if all := kinds(); all[i%len(all)].Transport == peer.WebSocket && p.Times("socket") < 2 {
			t.Errorf("%s has opened no new socket: %s", p.Name, events(p, marks[p]))
		}
		if got := p.Transport(); got != clients()[i].Transport {
			t.Errorf("%s uses %s now", p.Name, got)
		}
	}
	if made, _ := since(comets, before); made != float64(len(all))+1 { // and the publisher's
		t.Errorf("%v handshakes by %d clients and a publisher", made, len(all))
	}
	for _, m := range comets {
		lost -= m.Unknown()
	}
	if lost != 0 {
		t.Errorf("%v requests at the wrong comet", -lost)
	}
}
