package simcloud_test

import (
	"maps"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/internal/test/simcloud"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// feedPause lets several messages of each feed fall into each move.
const feedPause = 20 * time.Millisecond

func TestSessionsContinueThroughARollingRestart(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		s := newMoveScene(c, 3)
		c.AddBalancer()
		clients := s.addClients(12)
		s.feedFrom(5*feedPause, c.Comets...)
		for range 2 { // so that sessions move several times, and come back to a name that they have left
			for _, k := range c.Comets {
				s.stopFeeds(k)
				k.Stop()
				k.Start()
				c.Settle()
				time.Sleep(time.Second)
				s.feedFrom(5*feedPause, k)
			}
		}
		s.finish(clients...)
		s.expectContinued(clients...)
	})
}

func TestSessionsContinueThroughDrains(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		s := newMoveScene(c, 2)
		c.AddBalancer()
		clients := s.addClients(12)
		s.feedFrom(feedPause, c.Comets...)
		for _, k := range c.Comets { // the sessions of the first come back to the comet that made them
			had := len(k.Clients())
			s.drain(k)
			if got := c.Balancers[0].StatusOf(k).Drain.Sessions; got == nil || got.Continued != int64(had) || len(got.Handshakes) > 0 {
				c.Errorf("the drain of %d sessions reports %+v", had, got)
			}
			if err := c.Balancers[0].Undrain(k.Name()); err != nil {
				c.Fatal(err)
			}
			c.Settle()
		}
		s.finish(clients...)
		s.expectContinued(clients...)
	})
}

func TestSessionsContinueWhenTwoCometsStopTogether(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	for _, lag := range []time.Duration{0, 20 * time.Millisecond, 300 * time.Millisecond} {
		t.Run(lag.String(), func(t *testing.T) {
			t.Parallel()
			simcloud.Test(t, func(c *simcloud.Cloud) {
				s := newMoveScene(c, 3)
				clients := s.addClients(18)
				s.feedFrom(feedPause, c.Comets[2])
				var stopping sync.WaitGroup
				stopping.Go(c.Comets[0].Stop)
				time.Sleep(lag)
				stopping.Go(c.Comets[1].Stop)
				stopping.Wait()
				s.finish(clients...)
				s.expectContinued(clients...)
			})
		})
	}
}

// In each of these cases the clients of a drained comet handshake, and the drain says why.
func TestSessionsThatMustNotMove(t *testing.T) {
	t.Parallel()
	for reason, prepare := range map[string]func(*moveScene){
		"login":         func(s *moveScene) { s.policy.change(func() { s.policy.refusesLogins = true }) },
		"subscription":  func(s *moveScene) { s.policy.change(func() { s.policy.refusedChannel = durableChannel }) },
		"mixed_cluster": func(s *moveScene) { s.AddComets(1, simcloud.WithoutMoves) },
	} {
		t.Run(reason, func(t *testing.T) {
			t.Parallel()
			simcloud.Test(t, func(c *simcloud.Cloud) {
				s := newMoveScene(c, 2)
				s.addClients(8)
				drained := c.Comets[0]
				clients := drained.Clients()
				prepare(s)
				s.drain(drained)
				s.policy.change(func() { s.policy.refusedChannel = "" })
				s.finish()
				for _, k := range clients {
					if k.Handshakes() != 2 {
						c.Errorf("%s has begun %d sessions, want 2", k.Name(), k.Handshakes())
					}
				}
				got := c.Balancers[0].StatusOf(drained).Drain.Sessions
				if want := map[string]int64{reason: int64(len(clients))}; got.Continued != 0 || !maps.Equal(got.Handshakes, want) {
					c.Errorf("the drain reports %+v, want %v", got, want)
				}
			})
		})
	}
}

func TestClientsWithoutABalancerHandshake(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		s := newMoveScene(c, 2)
		stopped := c.Comets[0]
		direct := []*simcloud.Client{
			stopped.AddClient(client.LongPolling, []string{plainChannel}), stopped.AddClient(client.WebSocket, []string{plainChannel}),
		}
		c.Settle()
		began := time.Now()
		stopped.Stop()
		if took := time.Since(began); took > 5*time.Second {
			c.Errorf("the comet took %v to stop, as if it had waited for claims", took)
		}
		stopped.Start()
		s.finish()
		for _, k := range direct {
			if k.Handshakes() != 2 {
				c.Errorf("%s has begun %d sessions, want 2", k.Name(), k.Handshakes())
			}
		}
	})
}

func TestSessionsContinueThroughARebalancing(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		s := newMoveScene(c, 1)
		clients := s.addClients(12)
		c.AddComets(2, s.options...)
		s.feedFrom(5*feedPause, c.Comets...)
		rebalance(c, c.Balancers[0])
		rebalanced(c, c.Balancers[0])
		s.finish(clients...)
		s.expectContinued(clients...)
		wantClients(c, 4, 4, 4)
	})
}

func TestSessionStaysIfTheRebalancingFindsNoRoomForIt(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		s := newMoveScene(c, 1)
		for range 8 {
			s.addClient(clientKinds[0])
		}
		s.settleUsers()
		c.AddComets(1, append(s.options, func(cfg *simcloud.CometConfig) { cfg.Server.MaxSessions = 1 })...)
		s.feedFrom(5*feedPause, c.Comets...)
		rebalance(c, c.Balancers[0])
		rebalanced(c, c.Balancers[0])
		s.finish(c.Clients...)
		s.expectContinued(c.Clients...)
		wantClients(c, 7, 1)
	})
}
