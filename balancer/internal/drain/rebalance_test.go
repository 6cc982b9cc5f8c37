package drain

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
)

// untilFirstRound is how long a rebalancing counts before it moves anybody.
const untilFirstRound = maxPollGap + 2*drainTick

func (f *fixture) rebalance() {
	f.t.Helper()
	if !f.Rebalance() {
		f.t.Fatal("the rebalancing was refused")
	}
}

// steer returns the comet that gets a handshake whose cookie names comet a.
func (f *fixture) steer(keys *fleet.RoutingKeys, s Socket) *fleet.Comet {
	return f.Steer(keys, s, fleet.Decision{Comet: f.a, Reason: fleet.ReasonCookie}).Comet
}

func TestCensusCountsAPollerOnceInEachState(t *testing.T) {
	run(t, nil, func(t *testing.T, f *fixture) {
		f.rebalance()
		pass(drainTick)
		keys := f.pollOf(1).Keys
		var held Key
		for _, step := range []struct {
			name string
			take func()
			want int
		}{
			{"the first poll is held", func() { held = f.BeginHold(f.a, keys.ClientID) }, 1},
			{"its response begins", func() { f.EndHold(f.a, held) }, 0},
			{"that confirms the session", func() { f.CountPoller(keys, f.a, fleet.ReasonCookie) }, 1},
			{"the next poll is held", func() { held = f.BeginHold(f.a, keys.ClientID) }, 1},
			{"its response begins", func() { f.EndHold(f.a, held) }, 1},
			{"that refuses the session", func() { f.ForgetPoller(f.a, keys.ClientID) }, 0},
		} {
			step.take()
			if got, _ := f.rebalancer.census.Load().countPollers(f.a); got != step.want {
				t.Errorf("when %s: got %d clients, want %d", step.name, got, step.want)
			}
		}
	})
}

func TestRebalancingMovesHalfOfTheTunnelsByTickets(t *testing.T) {
	run(t, nil, func(t *testing.T, f *fixture) {
		tunnels := f.openTunnels(6)
		f.rebalance()
		pass(untilFirstRound)
		closed := closedOf(tunnels)
		if len(closed) != 3 {
			t.Fatalf("got %d closed tunnels, want 3", len(closed))
		}
		if f.steer(f.pollOf(99).Keys, "another socket") != f.a {
			t.Error("a client without a ticket was steered")
		}
		for _, moved := range closed {
			keys := new(fleet.RoutingKeys)
			if first, again := f.steer(keys, moved), f.steer(keys, moved); first != f.b || again != f.a {
				t.Errorf("the client went to %s and then to %s, want its ticket to lead to b once", first.Name, again.Name)
			}
			f.arrive(moved.client.Identity)
			f.Tunnels(f.b).Add(&fakeTunnel{f: f, client: moved.client})
		}
		pass(2 * untilFirstRound)
		if s := f.Rebalancing(); s.UnderWay() || !s.Even || s.Moved != 3 || f.IsActive() {
			t.Errorf("got %+v, want it ended and even, with 3 moves", s)
		}
	})
}

func TestRebalancingLeavesUnmovableClients(t *testing.T) {
	run(t, nil, func(t *testing.T, f *fixture) {
		tunnels := f.openTunnels(4)
		for _, one := range tunnels {
			one.client.IsUnmovable = true
		}
		f.rebalance()
		pass(untilFirstRound)
		if s := f.Rebalancing(); s.UnderWay() || s.Even || s.Unmovable != 4 || len(closedOf(tunnels)) > 0 {
			t.Errorf("got %+v, want it ended and uneven, with 4 unmovable clients", s)
		}
	})
}

func TestRebalancingGivesADismissedPollATicket(t *testing.T) {
	run(t, nil, func(t *testing.T, f *fixture) {
		f.a.Load.Held.Add(2)
		f.rebalance()
		pass(untilFirstRound)
		faye := f.pollOf(1)
		faye.Connect = f.message(`{"channel":"/meta/connect","clientId":"c","connectionType":"long-polling","id":"2"}`)
		if plan := f.PlanPoll(faye); plan != (Plan{IsCounted: true}) {
			t.Errorf("got %+v for the first poll of Faye's client, want it only counted", plan)
		}
		p := f.pollOf(2)
		if isDismissed, next := f.dismiss(p); !isDismissed || next != f.b {
			t.Fatalf("got dismissed=%v, want the client sent to b", isDismissed)
		}
		if isDismissed, _ := f.dismiss(f.pollOf(3)); isDismissed {
			t.Error("a second client was dismissed, but the plan has one")
		}
		if got := f.steer(p.Keys, nil); got != f.b {
			t.Errorf("the handshake goes to %s, want b", got.Name)
		}
	})
}

func TestRenewedTicketIsThatOfTheBrowser(t *testing.T) {
	run(t, nil, func(t *testing.T, f *fixture) {
		f.openTunnels(2)
		f.rebalance()
		pass(untilFirstRound)
		keys := f.pollOf(99).Keys
		f.RenewTicket(f.BrowserOf(keys.Cookie), f.b)
		if got := f.steer(keys, nil); got != f.b {
			t.Errorf("the handshake goes to %s, want b", got.Name)
		}
	})
}

// A client that is told to move may begin its next session through another balancer, or never.
func TestRoundGivesUpOldTickets(t *testing.T) {
	t.Parallel()
	ro := &round{tickets: []ticket{{issued: time.Now().Add(-2 * ticketLifetime)}, {issued: time.Now().Add(time.Hour)}}}
	if _, _, isSettled := ro.progress(); isSettled || len(ro.tickets) != 1 {
		t.Errorf("got settled=%v with %d tickets, want it to wait for one", isSettled, len(ro.tickets))
	}
}

func TestUnevenLoadBeginsARebalancing(t *testing.T) {
	run(t, func(f *fixture) { f.settings.RebalanceAfter = time.Minute }, func(t *testing.T, f *fixture) {
		tunnels := f.openTunnels(6)
		pass(58 * time.Second)
		if s := f.Rebalancing(); s != nil {
			t.Errorf("got %+v before its time, want no rebalancing", s)
		}
		pass(22 * time.Second)
		if s := f.Rebalancing(); s == nil || !s.Automatic || len(closedOf(tunnels)) < 3 {
			t.Errorf("got %+v, want an automatic rebalancing that has moved half of the clients", s)
		}
	})
}

func TestRebalancingPicksTheMovableAmongUnmovableClients(t *testing.T) {
	run(t, nil, func(t *testing.T, f *fixture) {
		tunnels := f.openTunnels(20)
		for n, one := range tunnels {
			one.client.IsUnmovable = n%5 != 2
		}
		f.rebalance()
		pass(untilFirstRound)
		closed := closedOf(tunnels)
		if len(closed) == 0 {
			t.Error("got no closed tunnel, want the movable clients to leave")
		}
		for _, one := range closed {
			if one.client.IsUnmovable {
				t.Error("the tunnel of an unmovable client is closed, want it open")
			}
		}
	})
}

func TestCensusForgetsAClientThatStopsPolling(t *testing.T) {
	run(t, nil, func(t *testing.T, f *fixture) {
		f.rebalance()
		pass(drainTick)
		cs := f.rebalancer.census.Load()
		f.CountPoller(f.pollOf(1).Keys, f.a, fleet.ReasonCookie)
		pass(maxPollGap)
		if got, _ := cs.countPollers(f.a); got != 0 {
			t.Errorf("got %d clients after %v without a poll, want 0", got, maxPollGap)
		}
	})
}

func TestSeveralPathsKeepPollersWithTheirCookie(t *testing.T) {
	run(t, func(f *fixture) { f.settings.HasSeveralPaths = true }, func(t *testing.T, f *fixture) {
		f.rebalance()
		pass(drainTick)
		const pollers = 6
		for n := range pollers {
			keys := f.pollOf(n).Keys
			f.CountPoller(keys, f.a, fleet.ReasonCookie)
			f.BeginHold(f.a, keys.ClientID)
		}
		pass(untilFirstRound)
		if s := f.Rebalancing(); s.UnderWay() || s.Even || s.Moved != 0 || s.Unmovable != pollers {
			t.Errorf("got %+v, want it ended and uneven, with %d unmovable clients", s, pollers)
		}
		if !newCensus().pollersOf(f.a).isMovable(f.Manager, f.pollOf(0).Keys, fleet.ReasonClientID) {
			t.Error("a poller that is routed by its clientId cannot be moved")
		}
	})
}
