package simcloud_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/internal/test/simcloud"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// A comet has started during the pause of another, which then stops. The clients return at each step of the link between the
// two, also while it stands in only one direction.
func TestWebSocketsReachACometThatIsStillLinking(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	for latency := 4 * time.Millisecond; latency <= 20*time.Millisecond; latency += 4 * time.Millisecond {
		t.Run(fmt.Sprint(latency), func(t *testing.T) {
			t.Parallel()
			simcloud.Test(t, func(c *simcloud.Cloud) {
				s := newMoveScene(c, 1)
				old := c.Comets[0]
				for i := range 8 {
					returnsLater := func(cfg *client.Config) { cfg.BackoffMin = time.Duration(i+1) * latency }
					c.Balancers[0].AddClient(client.WebSocket, []string{plainChannel}, returnsLater)
				}
				s.settleUsers()
				s.beginDrain(c.AddComets(1, s.options...)[0]) // All clients will go to the comet that starts.
				c.Network.SetLatency(latency)
				old.Freeze()
				var stopping sync.WaitGroup
				stopping.Go(old.Stop)
				time.Sleep(200 * time.Millisecond)
				c.StartComet(s.options...)
				time.Sleep(3200 * time.Millisecond)
				old.Heal()
				stopping.Wait()
				s.finish(c.Clients...)
				s.expectContinued(c.Clients...)
			})
		})
	}
}

// A comet that starts has put no mark into its links, so a move that is past its cut could not divide its messages. On a busy
// machine, such a move lasts longer than the start.
func TestCometThatStartsWaitsForAMoveThatIsPastItsCut(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		s, _ := startCometAfterACut(c, time.Second)
		s.expectPollersContinued()
	})
}

func TestMoveThatHangsDelaysAStartOnlyBriefly(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		s, took := startCometAfterACut(c, 9*time.Second)
		if took > 4*time.Second {
			c.Errorf("the comet was ready after %v, want about 3 s", took)
		}
		s.finishPollers()
	})
}

// startCometAfterACut starts a comet while a move waits for a late mark. That comet publishes as soon as it is ready.
func startCometAfterACut(c *simcloud.Cloud, markDelay time.Duration) (s *askScene, startTime time.Duration) {
	s = newAskScene(c)
	p := s.addPoller()
	next := s.addComet()
	third := s.addComet()
	s.beginDrain(third)
	p.keepPolling(feedPause)

	lateMark := linkBetween(third, s.old)
	lateMark.Freeze()
	s.beginMoves(onDrain)
	c.Until("the new comet has the offer", func() bool { return p.isAt(next) })
	time.Sleep(hopsOfAMove * hop)
	time.AfterFunc(markDelay, lateMark.Heal)

	began := time.Now()
	newcomer := c.StartComet(s.options...)
	newcomer.Server.WaitReady()
	startTime = time.Since(began)
	s.feedPlain(feedPause, newcomer)
	time.Sleep(markDelay + time.Second)
	return s, startTime
}
