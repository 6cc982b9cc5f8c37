package drain

import (
	"testing"
	"time"
)

func TestTunnelsAreClosedAtTheDrainsRate(t *testing.T) {
	run(t, withRate(2), func(t *testing.T, f *fixture) {
		tunnels := f.openTunnels(10)
		f.drain(f.a)
		pass(2*time.Second + drainTick)
		if got := len(closedOf(tunnels)); got != 5 {
			t.Errorf("got %d closed tunnels after 2 s, want 5", got)
		}
		pass(10 * time.Second)
		if s := f.Status(f.a); !s.Done || s.Tunnels != 10 {
			t.Errorf("got %+v, want it done with 10 tunnels", s)
		}
	})
}

func TestPutOffReleaseIsRepeatedUntilTheLastTurn(t *testing.T) {
	run(t, withMoves, func(t *testing.T, f *fixture) {
		tunnels := f.openTunnels(1)
		f.drain(f.a)
		pass(45*time.Second - drainTick)
		if requests := tunnels[0].requests.Load(); requests < 170 || requests > 180 || len(closedOf(tunnels)) > 0 {
			t.Errorf("got %d requests in 45 s, want four a second, and the tunnel still open", requests)
		}
		pass(time.Second)
		if len(closedOf(tunnels)) == 0 {
			t.Error("the tunnel is open after three quarters of the time, want it closed")
		}
	})
}

// Faye's client could not publish until that poll returns.
func TestTunnelWaitsForThePollOfItsClient(t *testing.T) {
	run(t, nil, func(t *testing.T, f *fixture) {
		tunnels := f.openTunnels(1)
		tunnels[0].client.MayPoll = true
		f.a.Load.Held.Add(1)
		f.drain(f.a)
		pass(idlePollAge - drainTick)
		if len(closedOf(tunnels)) > 0 {
			t.Error("the tunnel was closed while a poll was held")
		}
		pass(3 * drainTick)
		if len(closedOf(tunnels)) == 0 {
			t.Error("the tunnel is open after the poll has ended, want it closed")
		}
	})
}

func TestTunnelsWaitForEarlierClientsToArrive(t *testing.T) {
	run(t, withRate(1000), func(t *testing.T, f *fixture) {
		tunnels := f.openTunnels(40)
		f.drain(f.a)
		pass(drainTick)
		if got := len(closedOf(tunnels)); got == 0 || got > 10 {
			t.Errorf("got %d closed tunnels before any client has arrived, want 1 to 10", got)
		}
	})
}
