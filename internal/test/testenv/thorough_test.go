package testenv

import (
	"net"
	"strings"
	"testing"
)

func TestWhenRunUsesRealSockets(t *testing.T) {
	defer func() { socketsAllowed = false }()
	for _, c := range []struct {
		name      string
		isAllowed bool
		thorough  string
		wantReal  bool
	}{
		{"allowed", true, "", false},
		{"thorough", false, "on", false},
		{"allowed and thorough", true, "on", true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Setenv(ThoroughVar, c.thorough)
			socketsAllowed = c.isAllowed
			Run(t, func(t *testing.T) {
				if _, isReal := Dial(t, Listen(t).Addr().String()).(*net.TCPConn); isReal != c.wantReal {
					t.Errorf("got a real socket: %v, want %v", isReal, c.wantReal)
				}
			})
		})
	}
}

func TestSubtestsInheritVirtualTime(t *testing.T) {
	NeedVirtualTime(t)
	t.Setenv(ThoroughVar, "on")
	AllowSockets()
	defer func() { socketsAllowed = false }()
	t.Run("subtest", func(t *testing.T) {
		Run(t, func(t *testing.T) {
			if !Virtual(t) {
				t.Error("got real time, want virtual time")
			}
		})
	})
}

func TestOnlyAThoroughRunTakesItsTime(t *testing.T) {
	for value, wantRounds := range map[string]int{"": 1, "on": 100} {
		t.Setenv(ThoroughVar, value)
		if got := Rounds(1, 100); got != wantRounds {
			t.Errorf("%s=%s: got %d rounds, want %d", ThoroughVar, value, got, wantRounds)
		}
		v := &verdict{TB: t}
		NeedRealTime(v)
		if isSkipped := strings.HasPrefix(v.said, "skip"); isSkipped != (value == "") {
			t.Errorf("%s=%s: got %q, want a skip only without the variable", ThoroughVar, value, v.said)
		}
	}
}

func TestLongSimulationRunsOnlyOnRequest(t *testing.T) {
	for value, wantSkip := range map[string]bool{"on": false, "": true} {
		t.Setenv(SimulationsVar, value)
		var v verdict
		LongSimulation(&v)
		if isSkipped := strings.HasPrefix(v.said, "skip:"); isSkipped != wantSkip {
			t.Errorf("with %s=%s, got %q, want a skip: %t", SimulationsVar, value, v.said, wantSkip)
		}
	}
}
