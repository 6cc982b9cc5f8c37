package seti_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/internal/test/simcloud"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// subscribeAs gives a connected client a user, unless that is empty, and returns how long its next subscribe takes.
func subscribeAs(c *simcloud.Cloud, k *simcloud.Comet, cl *simcloud.Client, user string) time.Duration {
	if user != "" {
		must(c, k.Seti().Associate(user, k.Server.Session(cl.ClientID())))
	}
	began := time.Now()
	if err := cl.Subscribe(c.Context(), "/private"); err != nil {
		c.Errorf("the subscribe of %q: %v", user, err)
	}
	return time.Since(began)
}

// newcomers returns connected clients without users. The other comets already forward the channel to which they will subscribe.
func newcomers(c *simcloud.Cloud, k *simcloud.Comet, n int) (all []*simcloud.Client) {
	login(c, k, "", "/private")
	for range n {
		all = append(all, k.AddClient(client.WebSocket, nil))
	}
	c.Settle()
	time.Sleep(3 * time.Second)
	return all
}

func TestMessageReachesASessionWhoseSubscribeWasConfirmed(t *testing.T) {
	t.Parallel()
	for name, earlier := range map[string]func(c *simcloud.Cloud, k *simcloud.Comet){
		"the user's first session there": func(*simcloud.Cloud, *simcloud.Comet) {},
		"just after another": func(c *simcloud.Cloud, k *simcloud.Comet) {
			must(c, k.Seti().Associate("ann", localSession(c, k.Server)))
		},
		"just after one that has ended": func(c *simcloud.Cloud, k *simcloud.Comet) {
			session := localSession(c, k.Server)
			must(c, k.Seti().Associate("ann", session))
			session.Disconnect()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simcloud.Test(t, func(c *simcloud.Cloud) {
				k := c.AddComets(2)
				login(c, k[0], "ann")
				clients := newcomers(c, k[1], 2)
				subscribeAs(c, k[1], clients[0], "bob") // The next presence has to wait for its batch.
				earlier(c, k[1])
				subscribeAs(c, k[1], clients[1], "ann")
				must(c, k[0].Seti().Send("/private", 1, "ann"))
				time.Sleep(time.Second)
				if got := received(clients[1], "/private"); got != "1" {
					c.Errorf("the new session has got %q, want 1", got)
				}
			})
		})
	}
}

func TestWaitOfASubscribeForTheOtherCometsIsLimited(t *testing.T) {
	t.Parallel()
	const prompt, batch, timeout = 10 * time.Millisecond, 60 * time.Millisecond, 1010 * time.Millisecond
	for name, tt := range map[string]struct {
		fault       func(c *simcloud.Cloud, own, other *simcloud.Comet)
		first, next time.Duration
	}{
		"no fault": {func(*simcloud.Cloud, *simcloud.Comet, *simcloud.Comet) {}, prompt, prompt},
		"killed":   {func(_ *simcloud.Cloud, _, other *simcloud.Comet) { other.Kill() }, prompt, prompt},
		"stopped":  {func(_ *simcloud.Cloud, _, other *simcloud.Comet) { other.Stop() }, prompt, prompt},
		"paused":   {func(_ *simcloud.Cloud, _, other *simcloud.Comet) { other.Freeze() }, timeout, prompt},
		"its link hangs": {func(_ *simcloud.Cloud, own, other *simcloud.Comet) {
			other.With(own.Host).RemotePort(simcloud.BayeuxPort).Freeze()
		}, timeout, prompt},
		"restarted": {func(c *simcloud.Cloud, _, other *simcloud.Comet) {
			other.Kill()
			other.Start()
			c.Settle()
		}, batch, batch},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simcloud.Test(t, func(c *simcloud.Cloud) {
				k := c.AddComets(2)
				clients := newcomers(c, k[0], 5)
				c.Network.SetLatency(time.Millisecond)
				tt.fault(c, k[0], k[1])
				for i, step := range []struct {
					user  string
					limit time.Duration
				}{{"", prompt}, {"ann", tt.first}, {"ann", prompt}, {"bob", tt.next}} {
					if took := subscribeAs(c, k[0], clients[i], step.user); took > step.limit {
						c.Errorf("subscribe %d, of %q, took %v, want at most %v", i, step.user, took, step.limit)
					}
				}

				c.Network.Heal()
				if k[1].Running() {
					time.Sleep(5 * time.Second)
					subscribeAs(c, k[0], clients[3], "eve")
					subscribeAs(c, k[0], clients[4], "joe")
					if k[1].Seti().Comets("joe") == nil {
						c.Error("a subscribe has not waited for the comet that is back")
					}
				}
			})
		})
	}
}

func TestSubscribeDoesNotWaitForABatchToFill(t *testing.T) {
	t.Parallel()
	const latency = time.Millisecond
	simcloud.Test(t, func(c *simcloud.Cloud) {
		k := c.AddComets(3)
		c.Network.SetLatency(latency)
		time.Sleep(3 * time.Second)
		for i := range 10 {
			session, began := localSession(c, k[0].Server), time.Now()
			must(c, k[0].Seti().Associate(userName(i), session))
			k[0].Seti().AwaitAnnounced(c.Context(), session)
			if took, limit := time.Since(began), 2*latency+5*time.Millisecond; took > limit {
				c.Errorf("user %d has waited %v, want at most %v", i, took, limit)
			}
			if k[2].Seti().Comets(userName(i)) == nil {
				c.Errorf("user %d is unknown at another comet after the wait", i)
			}
		}
	})
}

// Without a pause, each login of a crowd would cost every link a batch.
func TestWaitingSubscribesLeaveAPauseBetweenBatches(t *testing.T) {
	t.Parallel()
	const comets, pauses, pausePerComet = 3, 10, 500 * time.Microsecond
	simcloud.Test(t, func(c *simcloud.Cloud) {
		k := c.AddComets(comets)[0]
		c.Network.SetLatency(time.Microsecond)
		time.Sleep(3 * time.Second)
		began := time.Now()
		for i := range pauses + 1 {
			session := localSession(c, k.Server)
			must(c, k.Seti().Associate(userName(i), session))
			k.Seti().AwaitAnnounced(c.Context(), session)
		}
		if got, want := time.Since(began), pauses*comets*pausePerComet; got < want {
			c.Errorf("the batches took %v, want at least %v", got, want)
		}
	})
}

// The pieces of a long list keep their pace, because they could overflow the link's queue.
func TestWaitingSubscribesDoNotHurryAList(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		k := c.AddComets(2)
		login(c, k[1], "ann")
		for i := range 1200 { // Their list takes four batches.
			must(c, k[0].Seti().Associate(fmt.Sprintf("%01000d", i), localSession(c, k[0].Server)))
		}
		time.Sleep(3 * time.Second)
		_, before := c.Network.Traffic(simcloud.BayeuxPort)
		k[0].Seti().Resubscribe(k[0].Seti().Comets("ann")[0])
		var subscribes sync.WaitGroup
		for i := range 20 {
			session := localSession(c, k[0].Server)
			must(c, k[0].Seti().Associate(userName(i), session))
			subscribes.Go(func() { k[0].Seti().AwaitAnnounced(c.Context(), session) })
			time.Sleep(2 * time.Millisecond)
		}
		_, after := c.Network.Traffic(simcloud.BayeuxPort)
		if got := (after - before) >> 10; got < 300 || got > 500 {
			c.Errorf("got %d KiB within 40 ms, want one batch of about 400", got)
		}
		subscribes.Wait()
	})
}

// An answer is lost with the session of the link that was to bring it. No later user may be needed to replace it.
func TestSubscribeDoesNotWaitForALostAnswer(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		k := c.AddComets(2, func(cfg *simcloud.CometConfig) { cfg.Links.StepBackAfter = time.Hour })
		ann := newcomers(c, k[0], 1)[0]
		link := k[0].With(k[1].Host).RemotePort(simcloud.BayeuxPort)
		link.Refuse()
		link.Cut()
		must(c, k[0].Seti().Associate("ann", k[0].Server.Session(ann.ClientID())))
		time.Sleep(30 * time.Second)
		link.Heal()
		c.Settle()
		time.Sleep(3 * time.Second)
		if took := subscribeAs(c, k[0], ann, ""); took > 50*time.Millisecond {
			c.Errorf("the subscribe took %v, want no wait", took)
		}
	})
}

// A comet drops its answer while it has no link from this one. The list that follows the link's
// subscription may be late, so the ping's repetition must not depend on that list.
func TestPingIsRepeatedWhenTheLinkHasJoined(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		k := c.AddComets(2, func(cfg *simcloud.CometConfig) { cfg.Links.StepBackAfter = time.Hour })
		ann := newcomers(c, k[0], 1)[0]
		k[1].Seti().WithholdLists()
		link := k[0].With(k[1].Host).RemotePort(simcloud.BayeuxPort)
		link.Refuse()
		link.Cut()
		time.Sleep(30 * time.Second)
		must(c, k[0].Seti().Associate("ann", k[0].Server.Session(ann.ClientID())))
		time.Sleep(time.Second)
		link.Heal()
		c.Settle()
		if took := subscribeAs(c, k[0], ann, ""); took > 60*time.Millisecond {
			c.Errorf("the subscribe took %v, want at most 60ms", took)
		}
	})
}

// A comet that starts may ask for the list just before it subscribes. The pause after that list must not hold back its presences.
func TestSubscribeDoesNotWaitForThePauseBetweenLists(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		k := c.AddComets(2)
		login(c, k[1], "ann")
		ann := newcomers(c, k[0], 1)[0]
		url := k[0].Seti().Comets("ann")[0]
		k[0].Seti().Resubscribe(url)
		time.Sleep(10 * time.Millisecond) // The first list has gone.
		k[0].Seti().Resubscribe(url)
		if took := subscribeAs(c, k[0], ann, "ann"); took > 60*time.Millisecond {
			c.Errorf("the subscribe took %v, want at most 60ms", took)
		}
		must(c, k[1].Seti().Send("/private", 1, "ann"))
		time.Sleep(time.Second)
		if got := received(ann, "/private"); got != "1" {
			c.Errorf("the new session has got %q, want 1", got)
		}
	})
}

func TestSubscribesOfAStormShareTheirWait(t *testing.T) {
	t.Parallel()
	for _, latency := range []time.Duration{time.Millisecond, 100 * time.Millisecond} {
		simcloud.Test(t, func(c *simcloud.Cloud) {
			k := c.AddComets(3)
			clients := newcomers(c, k[0], 100)
			c.Network.SetLatency(latency)
			var storm sync.WaitGroup
			for i, cl := range clients {
				time.Sleep(2 * time.Millisecond)
				storm.Go(func() {
					// The client's round trip overlaps with that to the other comets, apart from its reply.
					if took, limit := subscribeAs(c, k[0], cl, fmt.Sprint(i)), 50*time.Millisecond+3*latency; took > limit {
						c.Errorf("with a latency of %v, a subscribe took %v, want at most %v", latency, took, limit)
					}
				})
			}
			storm.Wait()
		})
	}
}

// TestTrafficOfMessagesForUsers counts the bytes between comets, which depend on no machine. Each message crosses one link.
func TestTrafficOfMessagesForUsers(t *testing.T) {
	t.Parallel()
	measure := func(t *testing.T, comets int) (perMessage int64) {
		const messages = 1000
		simcloud.Test(t, func(c *simcloud.Cloud) {
			k := c.AddComets(comets)
			time.Sleep(3 * time.Second)
			traffic := func(step func(i int)) int64 {
				_, before := c.Network.Traffic(simcloud.BayeuxPort)
				for i := range messages {
					step(i)
					time.Sleep(time.Millisecond)
				}
				time.Sleep(100 * time.Millisecond)
				_, after := c.Network.Traffic(simcloud.BayeuxPort)
				return (after - before) / messages
			}
			perLogin := traffic(func(i int) { must(c, k[1].Seti().Associate(userName(i), localSession(c, k[1].Server))) })
			perMessage = traffic(func(i int) { must(c, k[0].Seti().Send("/private", bayeux.RawJSON("1"), userName(i))) })
			c.Logf("%d comets: %d bytes for each message, and %d for each login", comets, perMessage, perLogin)
		})
		return perMessage
	}
	pair := measure(t, 2)
	for _, comets := range []int{3, 20} {
		t.Run(fmt.Sprint(comets), func(t *testing.T) {
			if comets > 3 {
				testenv.LongSimulation(t)
			}
			if got := measure(t, comets); got > pair*11/10 {
				t.Errorf("got %d bytes for each message, want at most a tenth more than the %d of two comets", got, pair)
			}
		})
	}
}
