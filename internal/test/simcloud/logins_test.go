package simcloud_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/simcloud"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// A subscribe that waits for the other comets shortens the pause between two batches of presences, so the batches become more.
// The control is a crowd in which nobody waits, whose batches all have the full pause. Short names make the batches' own bytes
// weigh the most.
func TestWaitingCrowdAtMostDoublesTheTrafficOfFiftyComets(t *testing.T) {
	t.Parallel()
	testenv.LongSimulation(t)
	const comets, loginsPerComet, interval = 50, 100, 4 * time.Millisecond
	simcloud.Test(t, func(c *simcloud.Cloud) {
		var actors []*actor
		for _, k := range c.AddComets(comets) {
			actors = append(actors, newActor(c, k))
		}
		time.Sleep(3 * time.Second) // The comets have exchanged their lists.

		trafficOfCrowd := func(prefix string, waits bool) int64 {
			_, before := c.Network.Traffic(simcloud.BayeuxPort)
			var subscribes sync.WaitGroup
			for i := range loginsPerComet {
				for j, a := range actors {
					session := a.login(fmt.Sprint(prefix, i*comets+j)).Session()
					if waits {
						subscribes.Go(func() { a.Seti().AwaitAnnounced(c.Context(), session) })
					}
				}
				time.Sleep(interval)
			}
			time.Sleep(200 * time.Millisecond) // The last batch has been answered.
			subscribes.Wait()
			_, after := c.Network.Traffic(simcloud.BayeuxPort)
			return after - before
		}
		control, got := trafficOfCrowd("a", false), trafficOfCrowd("b", true)
		c.Logf("%d logins take %d bytes on links if their subscribes wait, and %d if not", comets*loginsPerComet, got, control)
		if got > 2*control {
			c.Errorf("got %d bytes, want at most twice %d", got, control)
		}
	})
}
