package simcloud_test

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/simcloud"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// The balancer's network fails, servers pause and one of them dies, in random order. The clients of the two servers that
// live keep their sessions throughout.
func TestClientsOfHealthyServersKeepTheirSessions(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		comets, b := c.AddComets(3), c.AddBalancer()
		c.AddClients(12, "/chat")
		bystanders, victim := append(comets[0].Clients(), comets[1].Clients()...), comets[2]
		c.CheckDelivery("/chat")
		for _, n := range c.Rand.Perm(12) {
			switch n % 4 {
			case 0:
				for _, k := range comets {
					b.With(k.Host).Swallow()
				}
				time.Sleep(c.Between(4*time.Second, 8*time.Second))
			case 1:
				comets[c.Rand.IntN(2)].Freeze()
				time.Sleep(c.Between(time.Second, 3500*time.Millisecond))
			case 2:
				b.With(victim.Host).Swallow()
				time.Sleep(c.Between(time.Second, 15*time.Second))
			case 3:
				victim.Kill()
				victim.Start()
			}
			c.Network.Heal()
			time.Sleep(c.Between(time.Second, 6*time.Second))
		}
		c.Settle()
		c.CheckDelivery("/chat")
		for _, k := range bystanders {
			if got := k.Messages("/chat"); got[0].Session != got[len(got)-1].Session {
				c.Errorf("%s (%s) has lost its session: %v", k.Name(), k.Transport, k.Errors())
			}
		}
	})
}
