package simcloud_test

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/test/simcloud"
)

// A balancer and comets whose seed has gone find it when it is back at its address, though it knows nobody.
func TestSeedComesBackAfterLongAbsence(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		seed := c.AddComets(1, func(cfg *simcloud.CometConfig) { cfg.Gossip.Join = nil })[0]
		join := []string{seed.Addr(simcloud.GossipPort)}
		c.AddComets(2, func(cfg *simcloud.CometConfig) { cfg.Gossip.Join = join })
		c.AddBalancer(func(cfg *simcloud.BalancerConfig) { cfg.Gossip.Join = join })
		seed.Kill()
		c.Settle()
		time.Sleep(2 * cluster.DefaultConfig().DeadGossip) // now only those who go on dialling find it
		seed.Start()
		c.Settle()
	})
}
