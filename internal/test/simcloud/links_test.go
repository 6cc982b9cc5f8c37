package simcloud_test

import (
	"context"
	"net"
	"sync/atomic"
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

// A frozen comet's timers keep running, unlike those of a paused process. So its long max-interval keeps the links' sessions.
func TestCometThatWakesEndsNoSessionAtTheOthers(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		awake := c.AddComets(1)[0]
		paused := c.AddComets(1, func(cfg *simcloud.CometConfig) { cfg.Server.MaxInterval = time.Hour })[0]
		s := &gapScene{c, awake, paused}
		reader := s.listen("/news")

		paused.Freeze()
		time.Sleep(2 * time.Minute)
		s.publish(1, "/news")
		paused.Heal()
		s.mustHaveSessions(map[*simcloud.Client]int{reader: 1})
		if got := reader.Messages("/news"); len(got) != 1 {
			c.Errorf("got %d messages, want the one that the comet published as it woke", len(got))
		}
	})
}

// The others still try their old sessions at the comet, with long pauses or with dials that hang.
func TestCometThatReturnsIsLinkedAtOnce(t *testing.T) {
	t.Parallel()
	for name, leave := range map[string]func(k *simcloud.Comet) (comeBack func()){
		"restarted":               func(k *simcloud.Comet) func() { k.Kill(); return k.Start },
		"restarted with its host": func(k *simcloud.Comet) func() { k.Swallow(); k.Kill(); return func() { k.Heal(); k.Start() } },
		"connections refused":     func(k *simcloud.Comet) func() { k.Refuse(); k.Cut(); return k.Heal },
		"packets lost":            func(k *simcloud.Comet) func() { k.Cut(); k.Swallow(); return k.Heal },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simcloud.Test(t, func(c *simcloud.Cloud) {
				comets := c.AddComets(2)
				stays, leaves := comets[0], comets[1]
				comeBack := leave(leaves)
				time.Sleep(time.Minute)
				comeBack()
				c.Until("the gossip has the comet", func() bool { return stays.Sees(leaves) == cluster.Up })
				if took := c.Until("it is linked", func() bool { return stays.LinkedTo(leaves) }); took > time.Second {
					c.Errorf("the link took %v longer than the gossip, want at most 1 s", took)
				}
			})
		})
	}
}

func TestDeadCometIsForgotten(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		var dials atomic.Int64
		c.AddComets(1, func(cfg *simcloud.CometConfig) {
			dial := cfg.Links.Dial
			cfg.Links.ForgetAfter = time.Minute
			cfg.Links.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
				dials.Add(1)
				return dial(ctx, network, address)
			}
		})
		c.AddComets(1)[0].Kill()
		time.Sleep(time.Minute + time.Second)
		before := dials.Load()
		time.Sleep(time.Minute)
		if later := dials.Load() - before; before > 30 || later != 0 {
			c.Errorf("got %d dials in the first minute and %d later, want at most 30 and none", before, later)
		}
	})
}

// The link to the killed comet is kept for minutes, which must delay neither the moves nor the stop.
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
