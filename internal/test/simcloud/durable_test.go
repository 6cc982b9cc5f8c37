package simcloud_test

import (
	"slices"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/internal/test/simcloud"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// Faults of comets, balancers and the store follow each other at random and overlap. The promise holds after each, and
// in the end every subscriber has all that is kept.
func TestDurableRandomFaults(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		c.AddComets(3, simcloud.Durable("/orders/**"))
		c.AddBalancer()
		subscribers := append(c.AddResumingClients(2, "/orders/1"), c.AddResumingClients(2, "/**")...)
		orders := c.Publish("/orders/1", 400*time.Millisecond, c.AddClients(2)...)
		// Each seed has all faults, in an order of its own.
		for range 2 {
			for _, i := range c.Rand.Perm(len(durableFaults)) {
				k := c.Comets[c.Rand.IntN(len(c.Comets))]
				if !k.Running() {
					k.Start()
				}
				c.Note("%s, with %s", durableFaults[i].name, k.Name())
				durableFaults[i].do(c, k)
				time.Sleep(c.Between(0, 8*time.Second))
				orders.CheckPromise(subscribers...)
			}
		}

		c.Note("the faults end")
		healAll(c, nil)
		time.Sleep(time.Second) // what was held back arrives, resets among it
		c.Settle()
		before := len(orders.Confirmed())
		c.Until("publishes are confirmed again", func() bool { return len(orders.Confirmed()) > before })
		orders.Stop()
		c.Until("all have caught up", func() bool {
			return !slices.ContainsFunc(subscribers, func(k *simcloud.Client) bool { return len(orders.Received(k)) < len(orders.Kept()) })
		})
		time.Sleep(time.Second)
		orders.CheckPromise(subscribers...)
	})
}

var durableFaults = []struct {
	name string
	do   func(*simcloud.Cloud, *simcloud.Comet)
}{
	{"kill", func(_ *simcloud.Cloud, k *simcloud.Comet) { k.Kill() }},
	{"stop", func(_ *simcloud.Cloud, k *simcloud.Comet) { k.Stop() }},
	{"freeze", func(_ *simcloud.Cloud, k *simcloud.Comet) { k.Freeze(); k.Store.SetCut(true) }},
	{"cut the connections", func(_ *simcloud.Cloud, k *simcloud.Comet) { k.Cut() }},
	{"cut off from the store", func(_ *simcloud.Cloud, k *simcloud.Comet) { k.Store.SetCut(true) }},
	{"read the store late", func(_ *simcloud.Cloud, k *simcloud.Comet) { k.Store.SetLagging(true) }},
	{"restart the balancer", func(c *simcloud.Cloud, _ *simcloud.Comet) { c.Balancers[0].Kill(); c.Balancers[0].Start() }},
	{"the store is down", func(c *simcloud.Cloud, _ *simcloud.Comet) { c.Store.SetDown(true) }},
	{"the store is full", func(c *simcloud.Cloud, _ *simcloud.Comet) { c.Store.SetFull(true) }},
	{"heal everything", healAll},
	{"heal everything", healAll},
	{"heal everything", healAll},
}

func healAll(c *simcloud.Cloud, _ *simcloud.Comet) {
	c.Network.Heal()
	c.Store.SetDown(false)
	c.Store.SetFull(false)
	for _, k := range c.Comets {
		if !k.Running() {
			k.Start()
		}
		k.Store.SetCut(false)
		k.Store.SetLagging(false)
	}
}

func steppedBack(c *simcloud.Cloud) (comets []*simcloud.Comet) {
	return slices.DeleteFunc(slices.Clone(c.Comets), func(k *simcloud.Comet) bool { return k.Links.CutOff() == nil })
}

func TestCometWithoutTheStoreStepsBack(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		victim := c.AddComets(1, simcloud.Durable("/orders"))[0] // the oldest, which ranks highest
		c.AddBalancer()
		subscribers := c.AddResumingClients(2, "/orders", "/chat")
		others := c.AddComets(2, simcloud.Durable("/orders"))
		publisher := others[0].AddClient(client.WebSocket, nil)
		c.Settle()
		orders := c.Publish("/orders", time.Second, publisher)
		stays := func(d time.Duration, want ...*simcloud.Comet) {
			t.Helper()
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
				if got := steppedBack(c); !slices.Equal(got, want) {
					c.Fatalf("%d comets have stepped back, want %d", len(got), len(want))
				}
			}
		}

		c.Note("an election, after which one comet takes longer to find the leader")
		c.Store.SetDown(true)
		victim.Store.SetCut(true)
		stays(7 * time.Second)
		c.Store.SetDown(false)
		stays(5 * time.Second)
		victim.Store.SetCut(false)
		stays(10 * time.Second)

		c.Note("one comet is cut off")
		victim.Store.SetCut(true)
		stays(10 * time.Second)
		if took := c.Until("it steps back", func() bool { return victim.Links.CutOff() != nil }); took > 4*time.Second {
			c.Errorf("it stepped back after 10 s and %v", took)
		}
		c.Until("its clients have caught up elsewhere", func() bool {
			return !slices.ContainsFunc(subscribers, func(k *simcloud.Client) bool { return len(orders.Received(k)) < len(orders.Kept()) })
		})
		stays(10*time.Second, victim)
		if why := victim.Links.CutOff().Error(); why != "cut off from the store of durable channels, which other comets reach" {
			c.Errorf("it says: %s", why)
		}

		c.Note("nobody reaches the store")
		c.Store.SetDown(true)
		c.Until("it serves again", func() bool { return victim.Links.CutOff() == nil })
		stays(20 * time.Second)
		c.Settle()
		c.CheckDelivery("/chat")

		c.Store.SetDown(false)
		c.Until("it steps back again", func() bool { return victim.Links.CutOff() != nil })
		victim.Store.SetCut(false)
		c.Until("it returns with the store", func() bool { return victim.Links.CutOff() == nil })
		c.Settle()
		orders.Stop()
		orders.CheckPromise(subscribers...)
	})
}

// Comets notice one after the other that their log has a new ID. Meanwhile none may forward what the others read in the store.
func TestDurableMessagesArriveOnceAfterARestore(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		c.AddComets(3, simcloud.Durable("/orders/**"))
		c.AddBalancer()
		subscribers := c.AddClients(3, "/orders/1")
		orders := c.Publish("/orders/1", 50*time.Millisecond, c.AddClients(3)...)
		for range 4 {
			c.Store.SetDown(true)
			time.Sleep(c.Between(3*time.Second, 4*time.Second))
			c.Store.MarkRestored()
			c.Store.SetDown(false)
			time.Sleep(3 * time.Second)
		}
		orders.Stop()
		for _, k := range subscribers {
			if got, want := orders.Received(k), orders.Kept(); !slices.Equal(got, want) {
				c.Errorf("%s got %d messages, want the %d of the store in their order", k.Name(), len(got), len(want))
			}
		}
	})
}
