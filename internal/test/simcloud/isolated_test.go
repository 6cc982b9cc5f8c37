package simcloud_test

import (
	"strings"
	"testing"

	"github.com/halleycomet/halley/internal/test/simcloud"
)

func TestBalancerWarnsOfAnIsolatedComet(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		java := "http://" + c.Network.Host("java").Addr(simcloud.BayeuxPort) + "/cometd"
		k := c.AddComets(1, func(cfg *simcloud.CometConfig) { cfg.Links.Static = []string{java} })[0]
		b := c.AddBalancer()
		c.Until("the status has a warning", func() bool { return b.StatusOf(k).Warnings != nil })
		if s := b.StatusOf(k); s.State != "healthy" || !strings.Contains(s.Warnings[0], "none of its oort servers") {
			c.Errorf("%+v", s)
		}
	})
}
