//go:build e2e && full

package webapp

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestCometJoinsOtherGenerations(t *testing.T) {
	runGenerations(t, otherGenerations, testCometJoins)
}

// When the killed comet's session expires, CometD 2 ends the link that serves its successor.
func TestQuickRestartBesideCometD2(t *testing.T) {
	t.Parallel()
	c, address := cloud.New(t), testenv.Addr(t)
	java := peer.StartWebapp(t, peer.WebappOptions{Generation: "2.9", Secret: c.Secret, Timeout: 2 * time.Second})
	first := c.Comet("comet-1", "--listen", address, "--oort", java.URL)
	java.Joined(proc.Patience, first.URL())
	testenv.Until(t, proc.Patience, "the link is joined", func() bool { return first.Counter("halley_oort_links", `state="joined"`) == 1 })
	first.Kill()

	m := joinMixedCloud(t, java, address, java.URL)
	m.openMap()
	java.Left(2*proc.Patience, first.URL())
	testenv.Until(t, proc.Patience, "the comet joins again", func() bool {
		events := java.All()
		return events[len(events)-1].Event == "joined"
	})
	m.awaitLinks()
	m.checkBroadcast()
	m.checkSeti()
	m.checkMap()
}
