package simcloud_test

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/simcloud"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// These tests are about how many moves are under way at once, and what becomes of sessions that have to wait.

// Two comets with 32 open questions each need 6 s for these sessions, so all can continue unless too many move at once.
func TestMovesKeepPaceWithASlowBackend(t *testing.T) {
	testenv.LongSimulation(t)
	forStopAndDrain(t, func(c *simcloud.Cloud, why occasion) {
		s := newAskScene(c)
		s.addPollers(300, time.Second, teamChannels(2)...)
		s.addComet()
		s.feedPlain(time.Second, s.addComet())
		s.backend.setLatency(600 * time.Millisecond)
		s.beginMoves(why)
		s.awaitMoves(why)
		s.expectPollersContinued()
	})
}

// The backend needs 16 s for these sessions, and an attempt has 6 s. If all attempts shared the backend, none would finish.
func TestSessionsWithManyChannelsMovePastASmallBackend(t *testing.T) {
	testenv.LongSimulation(t)
	forStopAndDrain(t, func(c *simcloud.Cloud, why occasion) {
		s := newAskScene(c, func(cfg *simcloud.CometConfig) { cfg.DrainTimeout = 90 * time.Second })
		for range 40 {
			s.addPollers(1, 500*time.Millisecond, teamChannels(8)...)
			time.Sleep(23 * time.Millisecond)
		}
		s.addComet()
		s.feedPlain(time.Second, s.addComet())
		s.backend.setWorkers(4)
		s.backend.setLatency(200 * time.Millisecond)
		s.beginMoves(why)
		s.awaitMoves(why)
		s.expectPollersContinued()
	})
}

// The new comet can ask about two of these sessions a second. To the balancer, the first moves look as if they hung, but
// none would finish in time if it let as many more go.
func TestDrainDoesNotOverloadAVerySlowBackend(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		s := newAskScene(c)
		for range 40 {
			s.addPoller(teamChannels(8)...)
		}
		s.feedPlain(time.Second, s.addComet())
		s.backend.setLatency(2 * time.Second)
		s.beginMoves(onDrain)
		for _, p := range s.pollers {
			p.keepPolling(time.Second)
			time.Sleep(25 * time.Millisecond)
		}
		s.awaitMoves(onDrain)
		s.expectPollersContinued()
	})
}

func TestOnlyOneOfSimultaneousPollsIsAProbe(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		const room = 8
		s := newAskScene(c)
		for range 2 * room {
			s.addPoller(stuckChannel)
		}
		s.feedPlain(time.Second, s.addComet())
		s.backend.isStuck.Store(true)
		s.beginMoves(onDrain)
		for _, p := range s.pollers[:room] {
			p.keepPolling(500 * time.Millisecond)
		}
		for _, p := range s.pollers[room:] {
			p.keepPolling(2800 * time.Millisecond)
		}
		time.Sleep(3200 * time.Millisecond)
		if got := s.backend.stuck.Load(); got != room+1 {
			c.Errorf("%d moves hang, want %d and one probe", got, room)
		}
		s.backend.isStuck.Store(false)
		s.awaitMoves(onDrain)
		s.expectPollersContinued()
	})
}

// These hanging moves are more than the arrival of a single probe makes room for.
func TestDrainGetsPastMoreHangingMovesThanItHasRoomFor(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		const (
			hanging = 16
			others  = 20
			limit   = 5 * time.Second
		)
		s := newAskScene(c)
		for range hanging {
			s.addPoller(stuckChannel)
		}
		for range others {
			s.addPoller()
		}
		next := s.addComet()
		s.feedPlain(100*time.Millisecond, next)
		s.backend.isStuck.Store(true)
		s.beginMoves(onDrain)
		time.Sleep(time.Second)
		for _, p := range s.pollers[:hanging] {
			p.keepPolling(100 * time.Millisecond) // These polls come together, so all get a turn before the first counts as under way.
		}
		time.Sleep(time.Second)
		if got := s.backend.stuck.Load(); got != hanging {
			c.Fatalf("%d moves hang, but the test needs %d", got, hanging)
		}
		for _, p := range s.pollers[hanging:] {
			p.keepPolling(200 * time.Millisecond)
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(limit - time.Second)
		if got := next.Arrivals(); got != others {
			c.Errorf("%d sessions have moved after %v, want %d", got, limit, others)
		}
		s.backend.isStuck.Store(false)
		s.awaitMoves(onDrain)
		s.expectPollersContinued()
	})
}

func TestHangingMovesDoNotHoldUpTheRest(t *testing.T) {
	testenv.LongSimulation(t)
	forStopAndDrain(t, func(c *simcloud.Cloud, why occasion) {
		const (
			hanging = 8
			others  = 40
			lead    = 1500 * time.Millisecond // Only the hanging ones poll for so long, so they get a drain's first turns.
			limit   = 5 * time.Second
		)
		s := newAskScene(c)
		s.addPollers(hanging, 100*time.Millisecond, stuckChannel)
		for range others {
			s.addPoller()
		}
		next := s.addComet()
		s.feedPlain(time.Second, next)
		s.backend.isStuck.Store(true)
		s.beginMoves(why)
		time.Sleep(lead)
		for _, p := range s.pollers[hanging:] {
			p.keepPolling(500 * time.Millisecond)
		}
		time.Sleep(limit - lead)
		if got := next.Arrivals(); got != others {
			c.Errorf("%d sessions have moved after %v, want %d", got, limit, others)
		}
		s.backend.isStuck.Store(false)
		s.awaitMoves(why)
		s.expectPollersContinued()
	})
}

// The new comet would need 25 s to ask about all sessions, and the stop has 15 s.
func TestSessionsThatCannotMoveInTimeGetTheirQueues(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		s := newAskScene(c)
		s.addPollers(100, time.Second, teamChannels(4)...)
		s.backend.setLatency(2 * time.Second)
		if dismissed := s.stopAndExpectQueuesDelivered(s.addComet()); dismissed == 0 || dismissed == len(s.pollers) {
			c.Errorf("%d of %d clients were told to handshake, want some but not all", dismissed, len(s.pollers))
		}
	})
}

// stopAndExpectQueuesDelivered stops the old comet while source publishes, and returns how many pollers were told to
// handshake. Each of those must have got what was published until then, apart from a message on its way.
func (s *askScene) stopAndExpectQueuesDelivered(source *simcloud.Comet) (dismissed int) {
	s.Helper()
	const pause = 200 * time.Millisecond
	began := time.Now()
	f := s.feedPlain(pause, source)
	s.old.Stop()
	s.finishPollers()
	for _, p := range s.pollers {
		if !p.hasEnded() {
			p.expectContinued(f)
			continue
		}
		dismissed++
		if want := int(p.endedAt.Sub(began) / pause); p.heard[f.name] < want {
			s.Errorf("%s got %d messages before %s, want at least %d", p.name, p.heard[f.name], p.ending, want)
		}
	}
	return dismissed
}

// The queues share the burst and fit into the limit, but their copies for a move would not.
func TestSessionWithALongQueueIsServedUntilItCanMove(t *testing.T) {
	testenv.LongSimulation(t)
	forStopAndDrain(t, func(c *simcloud.Cloud, why occasion) {
		const limit = 4 << 20
		s := newAskScene(c, func(cfg *simcloud.CometConfig) { cfg.Server.MaxTotalQueueBytes = limit })
		for range 3 {
			s.addPoller(burstChannel)
		}
		next := s.addComet()
		burst := s.burst(s.old, limit/4)
		s.feeds = append(s.feeds, burst)
		s.feedPlain(100*time.Millisecond, next)
		s.beginMoves(why)
		time.Sleep(3 * time.Second)
		for _, p := range s.pollers {
			p.connect()
			if p.isAt(next) || p.heard[burst.name] == 0 {
				c.Errorf("%s got %d messages of the burst, and has moved: %t; want the old comet to serve it", p.name, p.heard[burst.name], p.isAt(next))
			}
			p.keepPolling(200 * time.Millisecond)
		}
		s.awaitMoves(why)
		s.expectPollersContinued()
	})
}

func TestReleasedSessionWaitsForItsSlowPoller(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	for name, times := range map[string]struct{ maxInterval, beforeStop, afterStop time.Duration }{
		"the stop is early in the pause": {10 * time.Second, 500 * time.Millisecond, 8500 * time.Millisecond},
		"the stop is late in the pause":  {10 * time.Second, 8 * time.Second, time.Second},
		"a longer max-interval":          {40 * time.Second, 20 * time.Second, 11 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simcloud.Test(t, func(c *simcloud.Cloud) {
				s := newAskScene(c, func(cfg *simcloud.CometConfig) { cfg.Server.MaxInterval = times.maxInterval })
				p := s.addPoller()
				s.feedPlain(200*time.Millisecond, s.addComet())
				p.connect()
				time.Sleep(times.beforeStop)
				s.beginMoves(onStop)
				time.Sleep(times.afterStop)
				p.connect()
				s.awaitMoves(onStop)
				s.expectPollersContinued()
			})
		})
	}
}

func TestVanishedClientWithAnEmptyQueueDoesNotProlongAStop(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		s := newAskScene(c, func(cfg *simcloud.CometConfig) { cfg.Server.MaxInterval = time.Minute })
		p := s.addPoller()
		s.addComet()
		p.connect()
		s.beginMoves(onStop)
		took := c.Until("the comet has drained", func() bool { return c.Logs.FilterMessage("sessions moved").Len() > 0 })
		if took.Round(time.Second) > 7*time.Second {
			c.Errorf("the comet has waited for %v, want at most 7s", took)
		}
	})
}
