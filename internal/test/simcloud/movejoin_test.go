package simcloud_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/internal/test/simcloud"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// A comet has started during the pause of another, which then stops. The clients return at each step of the link between the
// two, also while it stands in only one direction.
func TestWebSocketsReachACometThatIsStillLinking(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	for latency := 4 * time.Millisecond; latency <= 20*time.Millisecond; latency += 4 * time.Millisecond {
		t.Run(fmt.Sprint(latency), func(t *testing.T) {
			t.Parallel()
			simcloud.Test(t, func(c *simcloud.Cloud) {
				s := newMoveScene(c, 1)
				old := c.Comets[0]
				for i := range 8 {
					returnsLater := func(cfg *client.Config) { cfg.BackoffMin = time.Duration(i+1) * latency }
					c.Balancers[0].AddClient(client.WebSocket, []string{plainChannel}, returnsLater)
				}
				s.settleUsers()
				s.beginDrain(c.AddComets(1, s.options...)[0]) // All clients will go to the comet that starts.
				c.Network.SetLatency(latency)
				old.Freeze()
				var stopping sync.WaitGroup
				stopping.Go(old.Stop)
				time.Sleep(200 * time.Millisecond)
				c.StartComet(s.options...)
				time.Sleep(3200 * time.Millisecond)
				old.Heal()
				stopping.Wait()
				s.finish(c.Clients...)
				s.expectContinued(c.Clients...)
			})
		})
	}
}
