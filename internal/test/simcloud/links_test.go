package simcloud_test

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/test/simcloud"
)

func TestLinkResumesAfterTheGossipHasGivenUp(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		comets := c.AddComets(2)
		near, far := comets[0], comets[1]
		reader := near.AddClient(client.WebSocket, []string{"/numbers"})
		writer := far.AddClient(client.WebSocket, nil)
		c.Settle()
		numbers := writer.Stream("/numbers", 500*time.Millisecond)

		between := near.With(far.Host)
		between.Refuse()
		between.Cut()
		time.Sleep(8500 * time.Millisecond)
		if got := near.Sees(far); got != cluster.Failed {
			c.Errorf("the gossip sees the other comet as %v, want %v", got, cluster.Failed)
		}
		between.Heal()
		c.Settle()
		numbers.Stop()
		if missed := numbers.Missed(reader); len(missed) > 0 || reader.Handshakes() != 1 {
			c.Errorf("the reader missed %v in %d sessions, want nothing in one", missed, reader.Handshakes())
		}
	})
}

// The link to the killed comet is kept for 10 s, which must delay neither the moves nor the stop.
func TestSessionsMoveSoonAfterAnotherCometWasKilled(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		s := newAskScene(c)
		p := s.addPoller()
		next, killed := s.addComet(), s.addComet()
		c.Settle()
		p.keepPolling(feedPause)

		killed.Kill()
		began := time.Now()
		s.old.Stop()
		if took := time.Since(began); took > 5*time.Second {
			c.Errorf("the stop took %v, want at most 5 s", took)
		}
		if !p.isAt(next) || p.hasEnded() {
			c.Error("the session has not moved, want it to continue at the remaining comet")
		}
		s.finishPollers()
	})
}
