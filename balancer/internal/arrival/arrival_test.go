package arrival

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

const address = 7

// beginMove returns a tracker with one move. When the test ends, it closes the move and checks that nothing is left.
func beginMove(t *testing.T) (*Tracker, *Move) {
	tracker := new(Tracker)
	m := tracker.NewMove()
	t.Cleanup(func() {
		m.Close()
		m.Depart(Client{2: address}, "a")
		if n := tracker.size.Load(); n != 0 || len(tracker.trips) != 0 {
			t.Errorf("%d clients are left under %d keys", n, len(tracker.trips))
		}
	})
	return tracker, m
}

func after(m *Move, d time.Duration) Progress {
	time.Sleep(d)
	return m.Advance()
}

// fill lets as many clients go as may, to servers that begin 20 sessions a second.
func fill(m *Move) (n int) {
	for ; m.Room(20) > 0; n++ {
		m.Depart(Client{2: address}, "a")
	}
	return n
}

func TestPace(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		tracker, m := beginMove(t)
		step := func(when string, want int, then ...Event) {
			t.Helper()
			if got := fill(m); got != want {
				t.Fatalf("%s: %d go, want %d", when, got, want)
			}
			for _, e := range then {
				for range want {
					tracker.Note(Client{2: address}, "b", e)
				}
			}
		}
		step("at first", 8, Sent, Accepted)
		step("after arrivals", 16, Sent, Accepted)
		step("at the servers' rate", 20, Sent)
		after(m, 9*time.Second)
		step("while handshakes wait", 0)
		after(m, time.Second)
		step("when those are given up", 8)
		after(m, time.Second)
		step("when clients do not show up", 16)
	})
}

func TestWhichDenialsCount(t *testing.T) {
	ann, stranger, anonymous := Client{1, 2, address}, Client{3, 4, address}, Client{2: address}
	for name, c := range map[string]struct {
		moved, denied Client
		then          func(*Tracker, *Move)
		want          int
	}{
		"its own":             {moved: ann, denied: ann, want: 1},
		"with a newer cookie": {moved: Client{1: 2, 2: address}, denied: ann, want: 1},
		"without cookies":     {moved: anonymous, denied: anonymous, want: 1},
		"a stranger's":        {moved: ann, denied: stranger},
		"a program's":         {moved: ann, denied: anonymous},
		"for an old token":    {moved: ann, denied: ann, then: func(t *Tracker, m *Move) { after(m, time.Second); t.Note(ann, "b", Accepted) }},
		"before it goes back": {moved: ann, denied: ann, want: 1, then: func(t *Tracker, _ *Move) { t.Note(ann, "a", Accepted) }},
		"a stranger's, before a slow arrival": {moved: anonymous, denied: anonymous, then: func(t *Tracker, m *Move) {
			after(m, 5*time.Second)
			t.Note(anonymous, "b", Accepted)
		}},
	} {
		testenv.Run(t, func(t *testing.T) {
			tracker, m := beginMove(t)
			m.Depart(c.moved, "a")
			for range 5 {
				tracker.Note(c.denied, "b", Sent)
				tracker.Note(c.denied, "b", Denied)
			}
			if c.then != nil {
				c.then(tracker, m)
			}
			if p := after(m, time.Minute); p.Denied != c.want || p.MostlyDenied() || tracker.size.Load() != 0 {
				t.Errorf("%s: %+v", name, p)
			}
		})
	}
}

func TestManyBehindOneAddress(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		tracker, m := beginMove(t)
		for range maxTrips + 1 {
			m.Depart(Client{2: address}, "a")
		}
		for range maxTrips + 1 {
			tracker.Note(Client{2: address}, "b", Denied)
		}
		if p := after(m, time.Minute); p.Denied != maxTrips {
			t.Errorf("%+v", p)
		}
	})
}

func TestRoomFollowsArrivalsIfTheEstimateIsTooHigh(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		const perSecond = 20
		var tracker Tracker
		m := tracker.NewMove()
		for range 300 {
			for range m.Room(8000) {
				m.Depart(Client{1}, "old")
				tracker.Note(Client{1}, "new", Sent)
			}
			time.Sleep(time.Second / perSecond)
			tracker.Note(Client{1}, "new", Accepted)
		}
		if got := m.Advance().UnderWay; got < perSecond || got > perSecond+headStart {
			t.Errorf("got %d clients under way, want %d to %d", got, perSecond, perSecond+headStart)
		}
	})
}
