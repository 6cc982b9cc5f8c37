package simcloud_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/internal/test/simcloud"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// newSceneBeforeADrain starts three comets, of which old has a client of each kind.
func newSceneBeforeADrain(c *simcloud.Cloud) (s *moveScene, old *simcloud.Comet) {
	s = newMoveScene(c, 1)
	s.addClients(len(clientKinds))
	c.AddComets(2, s.options...)
	return s, c.Comets[0]
}

// A drain ends idle polls. A comet that does not notice, because it is paused or unreachable, still writes messages to them.
func TestPollsThatADrainEndsOutlastAnOutage(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	for _, isPaused := range []bool{true, false} {
		for _, outage := range []time.Duration{time.Second, 3 * time.Second, longestOutage} {
			t.Run(fmt.Sprintf("paused=%t,%v", isPaused, outage), func(t *testing.T) {
				t.Parallel()
				simcloud.Test(t, func(c *simcloud.Cloud) {
					s, old := newSceneBeforeADrain(c)
					s.beginDrain(old)
					time.Sleep(200 * time.Millisecond) // The drain has begun, but still leaves the polls alone.
					path := old.Port(simcloud.BayeuxPort).With(c.Balancers[0].Host)
					if isPaused {
						old.Freeze()
					} else {
						path.Swallow()
					}
					s.feedFrom(time.Second/4, c.Comets...)
					time.Sleep(outage)
					old.Heal()
					path.Heal()
					s.drain(old)
					s.finish(c.Clients...)
					s.expectContinued(c.Clients...)
				})
			})
		}
	}
}

func TestPollsOutlastAPauseAtTheEndOfADrain(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		s := &moveScene{Cloud: c, firstSessions: map[*simcloud.Client]string{}}
		old := c.AddComets(1)[0]
		b := c.AddBalancer(func(cfg *simcloud.BalancerConfig) { cfg.Balancer.DrainTime = time.Second })
		poller := b.AddClient(client.LongPolling, []string{plainChannel})
		s.settleUsers()
		c.AddComets(1)
		s.beginDrain(old)
		time.Sleep(200 * time.Millisecond)
		old.Freeze()
		s.pause.Store(int64(time.Second / 4))
		s.startFeed(old, plainChannel)
		time.Sleep(longestOutage)
		old.Heal()
		s.drain(old)
		s.finish(poller)
		s.expectContinued(poller)
	})
}

// Sessions wait for the link. That of a WebSocket which the balancer cannot keep open, as is true of all in virtual time,
// waits only for 2 s, and is then drained. Its next session also ends if it is at the comet whose link is down.
func TestDrainWhileALinkIsDown(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	for outage, webSocketSessions := range map[time.Duration]int{1500 * time.Millisecond: 1, longestOutage: 2} {
		t.Run(fmt.Sprint(outage), func(t *testing.T) {
			t.Parallel()
			simcloud.Test(t, func(c *simcloud.Cloud) {
				s, old := newSceneBeforeADrain(c)
				s.feedFrom(time.Second/4, old)
				link := c.Comets[1].Port(simcloud.BayeuxPort).With(old.Host)
				link.Freeze()
				link.Cut()
				s.beginDrain(old)
				time.Sleep(outage)
				link.Heal()
				s.drain(old)
				s.finish(c.Clients...)
				missed := 0
				for _, k := range c.Clients {
					want := webSocketSessions
					if hasMissed := want > 1 && k.Handshakes() == want+1; hasMissed {
						want, missed = want+1, missed+1
					}
					if k.Transport != client.WebSocket {
						s.expectContinued(k)
					} else if k.Handshakes() != want {
						c.Errorf("%s has begun %d sessions, want %d", k.Name(), k.Handshakes(), want)
					}
				}
				if told := c.Logs.FilterMessageSnippet("may have missed").Len(); (told > 0) != (missed > 0) {
					c.Errorf("%d further sessions have ended, and the log has %d lines about a gap", missed, told)
				}
			})
		})
	}
}
