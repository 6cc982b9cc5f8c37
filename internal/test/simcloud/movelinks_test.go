package simcloud_test

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/simcloud"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/movewire"
)

// These tests hold up, replace or close one link at a chosen step of a move.

const shortLinkQueue = 64 << 10

// linkScene has a poller whose session can move only to next. The third comet merely answers claims and sends marks.
type linkScene struct {
	*askScene
	poller      *poller
	next, third *simcloud.Comet
}

func withLinkScene(t *testing.T, test func(*linkScene)) {
	t.Helper()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		s := &linkScene{askScene: newAskScene(c, func(cfg *simcloud.CometConfig) {
			cfg.Server.MaxQueueBytes = shortLinkQueue
			cfg.Server.PeerQueueFactor = 1
			cfg.Server.MaxInterval = time.Minute
		})}
		s.poller = s.addPoller(teamChannels(1)...)
		s.next = s.addComet()
		s.third = s.addComet()
		s.beginDrain(s.third)
		test(s)
	})
}

// replaceLinkDuringAnAttempt polls once. While the new comet asks the backend, the link from the third comet to the receiver
// loses its session, and all that was sent since the release.
func (s *linkScene) replaceLinkDuringAnAttempt(receiver *simcloud.Comet) {
	s.addResident(receiver)
	s.backend.setLatency(2 * time.Second)
	s.poller.releaseAt(s.old)
	link := linkBetween(s.third, receiver)
	link.Freeze()
	var polling sync.WaitGroup
	defer polling.Wait()
	polling.Go(func() { s.poller.connect() })
	s.Until("the new comet has the offer", func() bool { return s.poller.isAt(s.next) })
	s.burst(s.third, 16*shortLinkQueue)
	time.Sleep(5 * feedPause)
	link.Cut()
	link.Heal()
}

func TestLinkThatLosesMessagesBetweenAttemptsEndsTheSession(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	withLinkScene(t, func(s *linkScene) {
		s.replaceLinkDuringAnAttempt(s.old)
		if !s.poller.hasEnded() {
			s.Error("the session has continued, want its client to be told to handshake")
		}
	})
}

func TestMoveDoesNotAwaitAnAnswerThatWasLostWithItsLink(t *testing.T) {
	t.Parallel()
	withLinkScene(t, func(s *linkScene) {
		s.replaceLinkDuringAnAttempt(s.next)
		s.poller.expectServedBy(s.next)
	})
}

func TestStoppingCometKeepsItsLinksForAMovePastItsCut(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		s := newAskScene(c, func(cfg *simcloud.CometConfig) { cfg.Server.MaxInterval = time.Minute })
		moving, waiting := s.addPoller(), s.addPoller()
		added := c.AddComets(4, s.options...)
		next, third, leaver, sample := added[0], added[1], added[2], added[3]
		s.beginDrain(third)
		s.beginDrain(leaver)

		// The sample shows when a comet closes its links if no move needs them.
		s.stopping.Go(sample.Stop)
		usualTime := c.Until("the sample has closed its links", func() bool { return !s.old.LinkedTo(sample) })
		s.stopping.Wait()
		c.Settle()

		moving.releaseAt(s.old)
		mark := linkBetween(third, s.old)
		mark.Freeze()
		moving.keepPolling(promptPause)
		c.Until("the new comet has the offer", func() bool { return moving.isAt(next) })
		time.Sleep(hopsOfAMove * hop)
		s.stopping.Go(leaver.Stop)
		time.Sleep(usualTime + 400*time.Millisecond)
		if got := waiting.orderRelease(s.old); !got.Later {
			c.Errorf("another release has the result %+v, want it put off until the comet has left", got)
		}
		mark.Heal()
		s.expectPollersContinued()
	})
}

// stallClaims releases the session, and keeps claims from reaching the old comet until resume is called.
func (s *linkScene) stallClaims() (resume func()) {
	s.poller.releaseAt(s.old)
	link := linkBetween(s.next, s.old)
	link.Freeze()
	return link.Heal
}

func TestConnectIsToldToRetryWhenItsSearchRunsOutOfTime(t *testing.T) {
	t.Parallel()
	withLinkScene(t, func(s *linkScene) {
		p := s.poller
		s.feedPlain(time.Second, s.third)
		resume := s.stallClaims()
		isServed := p.connect() // This also checks the advice.
		if took := time.Since(p.lastRequest); isServed || took < movewire.SearchTime {
			s.Errorf("the connect took %v and was served: %t; want a refusal after %v", took, isServed, movewire.SearchTime)
		}
		resume()
		s.expectPollersContinued()
	})
}

func TestSubscribeWhoseSearchRunsOutOfTimeEndsTheSessionForAllBalancers(t *testing.T) {
	t.Parallel()
	withLinkScene(t, func(s *linkScene) {
		second := s.AddBalancer()
		resume := s.stallClaims()
		if s.poller.subscribe("/late") == "" {
			s.Error("the subscribe has succeeded, want an error")
		}
		resume()
		if _, got := s.poller.poll(&second.Process); !strings.HasPrefix(got, "402:") {
			s.Errorf("a connect through another balancer got the error %q, want 402", got)
		}
	})
}
