package simcloud_test

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/simcloud"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// These tests make an attempt to move or to find a session fail, for a reason that must not end the session.

const promptPause = 200 * time.Millisecond

func TestMovesOutlastAChangeOfMembership(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	for name, change := range map[string]func(s *askScene, empty *simcloud.Comet){
		"a comet joins":  func(s *askScene, _ *simcloud.Comet) { s.StartComet(s.options...) },
		"a comet leaves": func(_ *askScene, empty *simcloud.Comet) { empty.Stop() },
	} {
		t.Run(name, func(t *testing.T) {
			forStopAndDrain(t, func(c *simcloud.Cloud, why occasion) {
				s := newAskScene(c)
				s.addPollers(6, promptPause, teamChannels(1)...)
				s.feedPlain(5*feedPause, s.addComet())
				empty := s.addComet()
				s.beginDrain(empty)
				s.backend.setLatency(2 * time.Second)
				s.beginMoves(why)
				time.Sleep(2 * promptPause)
				change(s, empty)
				s.awaitMoves(why)
				s.expectPollersContinued()
			})
		})
	}
}

// The steps after the Cut take milliseconds, so the seeded schedules rarely meet them.
func TestSessionContinuesThroughTroubleAtEachStep(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	for name, disturb := range map[string]func(*disturbedMove){
		"pause": func(m *disturbedMove) {
			m.awaitMoment()
			paused := m.Comets[m.Rand.IntN(len(m.Comets))]
			m.Note("%s pauses", paused.Name())
			paused.Freeze()
			m.sitOutOutage()
			paused.Heal()
		},
		"store": func(m *disturbedMove) {
			m.awaitMoment()
			m.Store.SetDown(true)
			m.sitOutOutage()
			m.Store.SetDown(false)
		},
		"join": func(m *disturbedMove) {
			m.awaitMoment()
			m.StartComet(m.options...)
		},
		"leave": func(m *disturbedMove) {
			leaver := m.AddComets(1, m.options...)[0]
			m.awaitMoment()
			m.leaving.Go(leaver.Stop)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			forEachMoment(t, func(m *disturbedMove) {
				disturb(m)
				m.awaitEnd()
				m.finish(m.client)
				m.expectContinued(m.client)
			})
		})
	}
}

func TestSessionMovesIfItsBalancerMissesTheNewsOfAStop(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		const rarely = 1000 * time.Hour // so that neither a suspicion nor a full exchange brings the news
		c.AddComets(2, func(cfg *simcloud.CometConfig) {
			cfg.Gossip.ProbeInterval = rarely
			cfg.Gossip.SyncInterval = rarely
		})
		front := c.AddBalancer(func(cfg *simcloud.BalancerConfig) {
			cfg.Gossip.ProbeInterval = rarely
			cfg.Gossip.SyncInterval = rarely
		})
		s := &moveScene{Cloud: c, firstSessions: map[*simcloud.Client]string{}}
		client := s.addClient(clientKinds[1]) // Its next WebSocket goes where the balancer thinks that its session is.
		s.settleUsers()
		time.Sleep(5 * time.Second)
		gossip := front.Port(simcloud.GossipPort)
		gossip.Swallow()
		time.AfterFunc(500*time.Millisecond, gossip.Heal)
		client.Comet().Stop()
		time.Sleep(time.Second)
		s.expectContinued(client)
	})
}

// sitOutOutage waits for longestOutage. It slows the feeds down, to save CPU time.
func (m *disturbedMove) sitOutOutage() {
	m.pause.Store(int64(scheduleFeedPause))
	time.Sleep(longestOutage)
}

func TestCometThatHasNotReadItsStoreDeclinesDurableSessions(t *testing.T) {
	forStopAndDrain(t, func(c *simcloud.Cloud, why occasion) {
		s := newAskScene(c)
		s.addPollers(12, promptPause, durableChannel)
		s.feedPlain(5*feedPause, s.addComet())
		c.Store.SetDown(true)
		unread := s.addComet()
		s.beginMoves(why)
		s.awaitMoves(why)
		s.expectPollersContinued()
		if got := unread.Arrivals(); got != 0 {
			c.Errorf("%d sessions have moved to the comet without a store, want none", got)
		}
	})
}

func TestCometThatHasNotReadItsStoreTakesOtherSessions(t *testing.T) {
	forStopAndDrain(t, func(c *simcloud.Cloud, why occasion) {
		s := newAskScene(c)
		s.addPollers(4, promptPause)
		c.Store.SetDown(true)
		s.feedPlain(5*feedPause, s.addComet())
		s.beginMoves(why)
		s.awaitMoves(why)
		s.expectPollersContinued()
	})
}

func TestDrainedCometTakesASessionBackAfterRepeatedFailures(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		s := newAskScene(c)
		p := s.addPoller(stuckChannel)
		f := s.feedPlain(promptPause, s.addComet())
		s.backend.isStuck.Store(true)
		s.beginMoves(onDrain)
		began := time.Now()
		c.Until("the move holds up a connect", func() bool {
			p.connect()
			return time.Since(p.lastRequest) > time.Second
		})
		queued := int(time.Since(began) / promptPause)
		c.Until("the client has its queue", func() bool {
			p.connect()
			return p.heard[f.name] >= queued || p.hasEnded()
		})
		if p.hasEnded() || !p.isAt(s.old) {
			c.Fatalf("the client got %d messages and the error %q, want %d from the old comet", p.heard[f.name], p.ending, queued)
		}
		s.backend.isStuck.Store(false)
		p.keepPolling(promptPause)
		s.awaitMoves(onDrain)
		s.expectPollersContinued()
	})
}

func TestStoppingCometDeliversTheQueueAfterRepeatedFailures(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	for name, timeout := range map[string]time.Duration{"the time runs out": 25 * time.Second, "the attempts run out": 10 * time.Minute} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simcloud.Test(t, func(c *simcloud.Cloud) {
				s := newAskScene(c, func(cfg *simcloud.CometConfig) { cfg.DrainTimeout = timeout })
				s.addPollers(3, promptPause, stuckChannel)
				s.backend.isStuck.Store(true)
				if dismissed := s.stopAndExpectQueuesDelivered(s.addComet()); dismissed != len(s.pollers) {
					c.Errorf("%d of %d clients were told to handshake, want all", dismissed, len(s.pollers))
				}
			})
		})
	}
}

// hideSessions moves some pollers' sessions to a comet, which it returns. It then hands the pollers to a new balancer, which
// has to search for the sessions.
func (s *askScene) hideSessions() (holder *simcloud.Comet) {
	s.addPollers(8, promptPause)
	holder = s.addComet()
	s.old.Stop()
	s.addComet()
	s.feedPlain(5*feedPause, s.addComet())
	front := s.AddBalancer()
	for _, p := range s.pollers {
		p.stop()
		p.front = front
	}
	return holder
}

func TestSearchOutlastsAPausedComet(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		s := newAskScene(c)
		holder := s.hideSessions()
		holder.Freeze()
		for _, p := range s.pollers {
			p.keepPolling(promptPause)
		}
		time.Sleep(3500 * time.Millisecond)
		holder.Heal()
		s.expectPollersContinued()
	})
}

func TestSearchNoticesAKilledCometAtOnce(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		const limit = 200 * time.Millisecond
		s := newAskScene(c)
		s.hideSessions().Kill()
		for _, p := range s.pollers {
			p.connect()
			if took := time.Since(p.lastRequest); !p.hasEnded() || took > limit {
				c.Errorf("%s got %q after %v, want 402 within %v", p.name, p.ending, took, limit)
			}
		}
	})
}
