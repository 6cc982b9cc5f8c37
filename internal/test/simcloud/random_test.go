package simcloud_test

import (
	"slices"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/simcloud"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// Faults follow each other at random and overlap. No session ever gets a message twice, and once the faults have ended
// the cloud becomes whole by itself.
func TestRandomFaults(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		c.AddComets(3)
		c.AddBalancer()
		c.AddBalancer()
		subscribers := c.AddClients(6, "/numbers", "/chat")
		numbers := c.AddClients(1)[0].Stream("/numbers", 300*time.Millisecond)
		for range 12 {
			randomFault(c)
			time.Sleep(c.Between(0, 6*time.Second))
		}

		c.Note("the faults end")
		c.Network.Heal()
		for _, k := range c.Comets {
			if !k.Running() {
				k.Start()
			}
		}
		for _, b := range c.Balancers {
			if !b.Running() {
				b.Start()
			}
		}
		time.Sleep(time.Second) // what was held back arrives, resets among it
		c.Settle()
		numbers.Stop()
		c.Settle()
		c.CheckDelivery("/chat")
		for _, k := range subscribers {
			for _, got := range numbers.Received(k) {
				if len(slices.Compact(slices.Sorted(slices.Values(got)))) != len(got) {
					c.Errorf("%s (%s) got %v in one session", k.Name(), k.Transport, got)
				}
			}
		}
	})
}

// randomFault does something to a balancer or a comet, or starts one that does not run.
func randomFault(c *simcloud.Cloud) {
	comet, other := c.Comets[c.Rand.IntN(len(c.Comets))], c.Comets[c.Rand.IntN(len(c.Comets))]
	p, start := &comet.Process, comet.Start
	if c.Rand.IntN(4) == 0 {
		b := c.Balancers[c.Rand.IntN(len(c.Balancers))]
		p, start = &b.Process, b.Start
	}
	if !p.Running() {
		start()
		return
	}
	faults := []struct {
		name string
		do   func()
	}{
		{"kill", p.Kill},
		{"stop", p.Stop},
		{"freeze", p.Freeze},
		{"swallow", p.Swallow},
		{"refuse", p.Refuse},
		{"cut", p.Cut},
		{"swallow the gossip", p.Port(simcloud.GossipPort).Swallow},
		{"swallow the traffic with " + other.Name(), p.With(other.Host).Swallow},
		{"heal everything", c.Network.Heal},
		{"heal everything", c.Network.Heal},
	}
	fault := faults[c.Rand.IntN(len(faults))]
	c.Note("%s: %s", p.Name(), fault.name)
	fault.do()
}
