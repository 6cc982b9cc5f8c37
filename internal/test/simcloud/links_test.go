package simcloud_test

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/test/simcloud"
)

func TestLinkResumesAfterTheGossipHasGivenUp(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		comets := c.AddComets(2)
		near, far := comets[0], comets[1]
		reader := near.AddClient(client.WebSocket, []string{"/numbers"})
		writer := far.AddClient(client.WebSocket, nil)
		c.Settle()
		numbers := writer.Stream("/numbers", 500*time.Millisecond)

		between := near.With(far.Host)
		between.Refuse()
		between.Cut()
		time.Sleep(8500 * time.Millisecond)
		if got := near.Sees(far); got != cluster.Failed {
			c.Errorf("the gossip sees the other comet as %v, want %v", got, cluster.Failed)
		}
		between.Heal()
		c.Settle()
		numbers.Stop()
		if missed := numbers.Missed(reader); len(missed) > 0 || reader.Handshakes() != 1 {
			c.Errorf("the reader missed %v in %d sessions, want nothing in one", missed, reader.Handshakes())
		}
	})
}

// The link to the killed comet is kept for 10 s, which must delay neither the moves nor the stop.
func TestSessionsMoveSoonAfterAnotherCometWasKilled(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		s := newAskScene(c)
		p := s.addPoller()
		next, killed := s.addComet(), s.addComet()
		c.Settle()
		p.keepPolling(feedPause)

		killed.Kill()
		began := time.Now()
		s.old.Stop()
		if took := time.Since(began); took > 5*time.Second {
			c.Errorf("the stop took %v, want at most 5 s", took)
		}
		if !p.isAt(next) || p.hasEnded() {
			c.Error("the session has not moved, want it to continue at the remaining comet")
		}
		s.finishPollers()
	})
}

func TestSubscribeWaitsForALinkThatIsReconnecting(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		comets := c.AddComets(2)
		reader := comets[0].AddClient(client.WebSocket, nil)
		writer := comets[1].AddClient(client.WebSocket, nil)
		c.Settle()

		link := linkBetween(comets[1], comets[0])
		link.Cut()
		link.Freeze()
		time.AfterFunc(400*time.Millisecond, link.Heal)
		time.Sleep(50 * time.Millisecond)
		timeSubscribe(c, reader, "/new")
		if err := writer.Publish(c.Context(), "/new", "1"); err != nil {
			c.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		if got := reader.Messages("/new"); len(got) != 1 {
			c.Errorf("got %v, want the message that was published after the subscribe", got)
		}
	})
}

// The clients of a killed comet subscribe at another one at once. They must not wait even for the link's shortest pause.
func TestSubscribeDoesNotWaitForAKilledComet(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		comets := c.AddComets(2)
		reader := comets[0].AddClient(client.WebSocket, nil)
		c.Settle()
		c.Network.SetLatency(time.Millisecond)
		time.Sleep(time.Second)

		comets[1].Kill()
		if took := timeSubscribe(c, reader, "/new"); took > 10*time.Millisecond {
			c.Errorf("the subscribe took %v, want at most 10 ms", took)
		}
	})
}

// timeSubscribe subscribes to a channel, and returns how long the reply took.
func timeSubscribe(c *simcloud.Cloud, k *simcloud.Client, channel string) time.Duration {
	c.Helper()
	began := time.Now()
	if err := k.Subscribe(c.Context(), channel); err != nil {
		c.Fatal(err)
	}
	return time.Since(began)
}

func TestCometThatCannotBeConnectedToStepsBack(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		comets := c.AddComets(3)
		unreachable, sound := comets[0], comets[1:]
		c.Settle()
		for _, k := range sound {
			linkBetween(unreachable, k).Refuse()
			linkBetween(unreachable, k).Cut()
		}
		for range 150 {
			time.Sleep(100 * time.Millisecond)
			for _, k := range sound {
				if err := k.Links.CutOff(); err != nil {
					c.Fatalf("%s has stepped back (%v), want it to serve", k.Name(), err)
				}
			}
		}
		if unreachable.Links.CutOff() == nil {
			c.Error("the unreachable comet serves after 15 s, want it to step back")
		}
	})
}
