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
		c.Until("the status has two warnings", func() bool { return len(b.StatusOf(k).Warnings) == 2 })
		s := b.StatusOf(k)
		if s.State != "healthy" || !strings.Contains(s.Warnings[0], "none of its oort servers") || !strings.Contains(s.Warnings[1], "without access rules") {
			c.Errorf("got %+v, want a healthy comet with warnings about its links and its rules", s)
		}
	})
}
