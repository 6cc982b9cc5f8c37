package demopage

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// Many buttons in a row are one fault, whose sentence stays short.
func TestManyButtonsAreOneFault(t *testing.T) {
	s := newShow(t, &fleet{})
	if ago := s.currentState().Fault.Ago; ago != 0 {
		t.Errorf("a fault %v ms ago, and there was none", ago)
	}
	for range 9 {
		s.recordAction(strings.Repeat("x", 40) + " was killed")
	}
	if ago := s.currentState().Fault.Ago; ago <= 0 {
		t.Errorf("it began %v ms ago", ago)
	}
	if got := s.fault.description; s.fault.number != 1 || !strings.HasSuffix(got, " was killed, and 6 more") || strings.Count(got, "killed") != maxActionsNamed {
		t.Errorf("fault %d: %s", s.fault.number, got)
	}
}

func TestARebalancingIsNamed(t *testing.T) {
	s, evens, now := newShow(t, &fleet{}), false, time.Now()
	s.isRebalancing = func() bool { return evens }
	s.recordCometLoss(now)
	if s.fault.description != "" {
		t.Errorf("a loss without a cause: %q", s.fault.description)
	}
	evens = true
	s.recordCometLoss(now.Add(2 * lossWindow))
	if !strings.Contains(s.fault.description, "evened out") {
		t.Errorf("a loss during a rebalancing: %q", s.fault.description)
	}
}

// drainedFleet is a fleet whose comet can be shown as drained.
type drainedFleet struct {
	fleet
	drains bool
}

func (f *drainedFleet) Comets() []Comet { return []Comet{{Name: "a", Running: true, Drains: f.drains}} }

func TestARebalancingLeavesTheResultOfADrain(t *testing.T) {
	t.Parallel()
	f := &drainedFleet{drains: true}
	s := newShow(t, &f.fleet)
	s.fleet, s.isRebalancing = f, func() bool { return true }
	s.recordAction("comet a was drained")
	early, late := &visitor{show: s}, &visitor{show: s}
	early.markMoved()
	s.fault.last = time.Now().Add(-2 * lossWindow)
	late.markMoved()
	if s.fault.description != "comet a was drained" || early.movedIn != 1 || late.movedIn != 0 {
		t.Errorf("got %q with moves in faults %d and %d, want the drain with only the first move", s.fault.description, early.movedIn, late.movedIn)
	}
	f.drains = false
	late.markMoved()
	if !strings.Contains(s.fault.description, "evened out") {
		t.Errorf("got %q after the undrain, want the rebalancing", s.fault.description)
	}
}

// slow is a fleet whose kill fails after something else has been done.
type slow struct {
	fleet
	meanwhile func()
}

func (f *slow) Kill(string) error {
	f.meanwhile()
	return ErrNotNow
}

// A command that fails late removes only its own action from the fault.
func TestARefusalLeavesWhatOthersDid(t *testing.T) {
	f := &slow{}
	s := newShow(t, &f.fleet)
	s.fleet = f
	f.meanwhile = func() { s.runCommand("a", "drain") }
	s.runCommand("a", "kill")
	if s.fault.description != "comet a was drained" {
		t.Errorf("%+v", s.fault)
	}
}

// kindOf is what the page tells of the clients over WebSocket.
func kindOf(t *testing.T, s *Show) transportReport {
	t.Helper()
	return s.currentState().Fault.Kinds[0]
}

// A client counts as away whichever fault took its comet, even before it has noticed.
func TestStrandedClients(t *testing.T) {
	s := newShow(t, &fleet{})
	v := s.newVisitor()
	v.session = "aaaa1"
	v.markConnected()
	v.markDisconnected()
	s.recordAction("another was killed")
	if k := kindOf(t, s); k.Hit != 1 || k.Away != 1 {
		t.Errorf("it has had none since the fault before: %+v", k)
	}
	v.markConnected()
	if k := kindOf(t, s); k.Hit != 1 || k.Away != 0 {
		t.Errorf("it is back: %+v", k)
	}
	s.recordAction("one more was killed")
	v.session = "gone1"
	if kindOf(t, s).Away != 1 {
		t.Errorf("its comet is gone: %+v", kindOf(t, s))
	}
}

// mortal is a fleet whose only comet can be ended, which takes a while.
type mortal struct {
	fleet
	dead bool
}

func (f *mortal) Comets() []Comet {
	if f.dead {
		return []Comet{{Name: "a", State: "down"}}
	}
	return f.fleet.Comets()
}

func (f *mortal) Kill(string) error {
	f.dead = true
	time.Sleep(700 * time.Millisecond)
	return nil
}

// A client is away from the moment at which its comet ends, though the balancer has held its poll for two seconds more.
func TestAClientThatNoticesLate(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		f := &mortal{}
		s := newShow(t, &f.fleet)
		s.fleet = f
		v := s.newVisitor()
		v.session = "aaaa1"
		v.markConnected()
		s.runCommand("a", "kill")
		time.Sleep(2 * time.Second)
		if k := kindOf(t, s); k.Hit != 1 || k.Away != 1 {
			t.Errorf("its comet is gone: %+v", k)
		}
		v.markDisconnected()
		time.Sleep(500 * time.Millisecond)
		f.dead = false
		v.markConnected()
		if k := kindOf(t, s); k.Hit != 1 || k.Away != 0 || k.Worst != 3200 {
			t.Errorf("it is back after 3.2 s: %+v", k)
		}
	})
}

// Clients that came after a fault have nothing to do with it.
func TestClientsThatCameLater(t *testing.T) {
	s := newShow(t, &fleet{})
	come := func() *visitor {
		v := s.newVisitor()
		s.newVisitor() // over long-polling
		v.session = "aaaa1"
		v.markConnected()
		return v
	}
	old := come()
	come()
	s.recordAction("a was killed")
	old.markDisconnected()
	old.markConnected()
	come()
	if k := kindOf(t, s); k.Clients != 2 || k.Hit != 1 {
		t.Errorf("one of two had to move: %+v", k)
	}
	s.recordAction("b was drained") // which is the same fault
	s.fault.last = s.fault.last.Add(-time.Minute)
	s.recordAction("c was killed")
	if k := kindOf(t, s); k.Clients != 3 || k.Hit != 0 {
		t.Errorf("none of three had to move: %+v", k)
	}
	come()
	if k := kindOf(t, s); k.Clients != 4 || k.Hit != 0 {
		t.Errorf("none of four has had to move yet: %+v", k)
	}
}

// If the publisher loses its comet too, the report shows its silence, which explains why clients missed little.
func TestThePublisherWasCutOff(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		s := newShow(t, &fleet{})
		silent := func(lasted time.Duration) float64 {
			s.recordPublishOutage(time.Now(), lasted)
			return s.currentState().Fault.Silent
		}
		if got := silent(5 * time.Second); got != 0 {
			t.Errorf("nothing has happened: %v", got)
		}
		time.Sleep(time.Minute)
		s.recordAction("a was killed")
		time.Sleep(4 * time.Second)
		if got := silent(publishInterval); got != 0 {
			t.Errorf("it was not cut off: %v", got)
		}
		if got := silent(4100 * time.Millisecond); got != 4100 {
			t.Errorf("cut off for %v, want 4100", got)
		}
		if r := s.currentState().Fault; r.Last != 4000 || r.Ago != 4000 {
			t.Errorf("%+v", r)
		}
		time.Sleep(time.Minute)
		if got := silent(5 * time.Second); got != 4100 {
			t.Errorf("what has nothing to do with the fault counts: %v", got)
		}
		s.recordAction("b was killed")
		if s.currentState().Fault.Silent != 0 {
			t.Errorf("another fault: %+v", s.fault)
		}
	})
}

// A message can be lost on the way to a client that keeps its comet.
func TestWhatIsMissedWithoutAMove(t *testing.T) {
	s := newShow(t, &fleet{})
	v := s.newVisitor()
	v.session = "aaaa1"
	v.markConnected()
	v.heard(1)
	s.recordAction("another was killed")
	v.heard(4)
	if k := kindOf(t, s); k.Hit != 0 || k.Missed != 2 {
		t.Errorf("%+v", k)
	}
}

// Only a number that came late is caught up on, and only once. One that never came is missed all the same.
func TestWhatIsCaughtUp(t *testing.T) {
	s := newShow(t, &fleet{})
	v := s.newVisitor()
	v.session = "aaaa1"
	v.markConnected()
	v.heard(1)
	s.recordAction("a was killed")
	v.catchUpTo = 5
	for _, n := range []int64{1, 2, 4, 4, 5, 6} {
		v.heard(n)
	}
	if k := kindOf(t, s); k.Caught != 3 || k.Missed != 1 {
		t.Errorf("%+v", k)
	}
	s.fault.last = s.fault.last.Add(-time.Minute)
	s.recordAction("b was killed")
	v.heard(7)
	if kindOf(t, s).Caught != 0 {
		t.Errorf("another fault: %+v", kindOf(t, s))
	}
}

// Removing the clients is not recorded as a fault.
func TestLeavingIsNoFault(t *testing.T) {
	s := newShow(t, &fleet{})
	v := s.newVisitor()
	v.leave = func() {}
	v.markConnected()
	s.recordAction("a was killed")
	s.removeVisitors()
	v.markDisconnected()
	if s.fault.number != 1 || s.fault.description == "" {
		t.Errorf("%+v", s.fault)
	}
}

// Numbers of another balancer, or of anybody else, count for nothing.
func TestNumbersOfOthers(t *testing.T) {
	s := newShow(t, &fleet{})
	s.number = 7*rangeSize + 5
	v := s.newVisitor()
	v.markConnected()
	for _, n := range []int64{s.number, 1e15, 3, 8*rangeSize + 1, -1, s.number + 1} {
		v.heard(n)
	}
	if v.received != 2 || v.missed != 0 {
		t.Errorf("%d came, %d are missing", v.received, v.missed)
	}
}

func (v *visitor) heard(n int64) {
	v.countNumber(&bayeux.Message{Channel: numbersChannel, Data: bayeux.RawJSON(fmt.Sprint(n))})
}
