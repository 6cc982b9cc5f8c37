package drain

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

const sharedAddress = 7

// beginMove returns a tracker with one move. When the test ends, it closes the move and checks that nothing is left.
func beginMove(t *testing.T) (*arrivalTracker, *moveArrivals) {
	tracker := new(arrivalTracker)
	m := tracker.newMove()
	t.Cleanup(func() {
		m.close()
		m.depart(Identity{2: sharedAddress}, "a")
		if n := tracker.size.Load(); n != 0 || len(tracker.trips) != 0 {
			t.Errorf("%d clients are left under %d keys", n, len(tracker.trips))
		}
	})
	return tracker, m
}

func advanceAfter(m *moveArrivals, d time.Duration) arrivalCounts {
	time.Sleep(d)
	return m.advance()
}

// departWhileRoom lets as many clients go as may, to servers that begin 20 sessions a second.
func departWhileRoom(m *moveArrivals) (n int) {
	for ; m.room(20) > 0; n++ {
		m.depart(Identity{2: sharedAddress}, "a")
	}
	return n
}

func TestPaceFollowsArrivals(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		tracker, m := beginMove(t)
		step := func(when string, want int, then ...HandshakeEvent) {
			t.Helper()
			if got := departWhileRoom(m); got != want {
				t.Fatalf("%s: %d go, want %d", when, got, want)
			}
			for _, e := range then {
				for range want {
					tracker.note(Identity{2: sharedAddress}, "b", e)
				}
			}
		}
		step("at first", 8, HandshakeSent, HandshakeAccepted)
		step("after arrivals", 16, HandshakeSent, HandshakeAccepted)
		step("at the servers' rate", 20, HandshakeSent)
		advanceAfter(m, 9*time.Second)
		step("while handshakes wait", 0)
		advanceAfter(m, time.Second)
		step("when those are given up", 8)
		advanceAfter(m, time.Second)
		step("when clients do not show up", 16)
	})
}

func TestWhichDenialsCount(t *testing.T) {
	ann, stranger, anonymous := Identity{1, 2, sharedAddress}, Identity{3, 4, sharedAddress}, Identity{2: sharedAddress}
	for name, c := range map[string]struct {
		moved, denied Identity
		then          func(*arrivalTracker, *moveArrivals)
		want          int
	}{
		"its own":             {moved: ann, denied: ann, want: 1},
		"with a newer cookie": {moved: Identity{1: 2, 2: sharedAddress}, denied: ann, want: 1},
		"without cookies":     {moved: anonymous, denied: anonymous, want: 1},
		"a stranger's":        {moved: ann, denied: stranger},
		"a program's":         {moved: ann, denied: anonymous},
		"for an old token": {moved: ann, denied: ann, then: func(t *arrivalTracker, m *moveArrivals) {
			advanceAfter(m, time.Second)
			t.note(ann, "b", HandshakeAccepted)
		}},
		"before it goes back": {moved: ann, denied: ann, want: 1, then: func(t *arrivalTracker, _ *moveArrivals) { t.note(ann, "a", HandshakeAccepted) }},
		"a stranger's, before a slow arrival": {moved: anonymous, denied: anonymous, then: func(t *arrivalTracker, m *moveArrivals) {
			advanceAfter(m, 5*time.Second)
			t.note(anonymous, "b", HandshakeAccepted)
		}},
	} {
		testenv.Run(t, func(t *testing.T) {
			tracker, m := beginMove(t)
			m.depart(c.moved, "a")
			for range 5 {
				tracker.note(c.denied, "b", HandshakeSent)
				tracker.note(c.denied, "b", HandshakeDenied)
			}
			if c.then != nil {
				c.then(tracker, m)
			}
			if p := advanceAfter(m, time.Minute); p.denied != c.want || p.mostlyDenied() || tracker.size.Load() != 0 {
				t.Errorf("%s: %+v", name, p)
			}
		})
	}
}

func TestManyBehindOneAddress(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		tracker, m := beginMove(t)
		for range maxTrips + 1 {
			m.depart(Identity{2: sharedAddress}, "a")
		}
		for range maxTrips + 1 {
			tracker.note(Identity{2: sharedAddress}, "b", HandshakeDenied)
		}
		if p := advanceAfter(m, time.Minute); p.denied != maxTrips {
			t.Errorf("%+v", p)
		}
	})
}

func TestRoomFollowsArrivalsIfTheEstimateIsTooHigh(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		const perSecond = 20
		var tracker arrivalTracker
		m := tracker.newMove()
		for range 300 {
			for range m.room(8000) {
				m.depart(Identity{1}, "old")
				tracker.note(Identity{1}, "new", HandshakeSent)
			}
			time.Sleep(time.Second / perSecond)
			tracker.note(Identity{1}, "new", HandshakeAccepted)
		}
		if got := m.advance().underWay; got < perSecond || got > perSecond+headStart {
			t.Errorf("got %d clients under way, want %d to %d", got, perSecond, perSecond+headStart)
		}
	})
}

func TestWhenAProbeIsDue(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		tracker, m := beginMove(t)
		client := Identity{2: sharedAddress}
		expectAfter := func(pause time.Duration, want bool, when string) {
			t.Helper()
			advanceAfter(m, pause)
			if got := m.isProbeDue(); got != want {
				t.Fatalf("%s: a probe is due: %t, want %t", when, got, want)
			}
		}
		departWhileRoom(m)
		tracker.note(client, "b", HandshakeSent)
		expectAfter(stallTime, false, "while a handshake hangs")
		endHanging := m.beginClaim()
		endSlow := m.beginClaim()
		expectAfter(stallTime/2, false, "soon after a claim")
		expectAfter(stallTime/2, true, "while claims hang")
		endSlow(true)
		expectAfter(stallTime/2, false, "while slow moves arrive")
		m.depart(client, "a")
		m.beginClaim()(false)
		expectAfter(stallTime/2, false, "soon after a probe has failed")
		expectAfter(stallTime/2, true, "when the move stands still again")
		m.depart(client, "a")
		m.beginClaim()(true)
		expectAfter(0, true, "after a prompt probe")
		endHanging(false)
		expectAfter(0, false, "when no claim is left")
	})
}
