package simcloud_test

import (
	"strings"
	"testing"

	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/test/simcloud"
)

func TestBalancerWarnsOfAnIsolatedComet(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		java := "http://" + c.Network.Host("java").Addr(simcloud.BayeuxPort) + "/cometd"
		k := c.AddComets(1, func(cfg *simcloud.CometConfig) {
			cfg.Links.Static = []string{java}
			cfg.Setup = func(s *comet.Server) { s.SetPolicy(comet.DefaultPolicy{}) }
		})[0]
		b := c.AddBalancer()
		c.Until("the status has a warning", func() bool { return len(b.StatusOf(k).Warnings) == 1 })
		s := b.StatusOf(k)
		if s.State != "healthy" || !strings.Contains(s.Warnings[0], "none of its oort servers") {
			c.Errorf("got %+v, want a healthy comet with a warning about its links", s)
		}
	})
}
