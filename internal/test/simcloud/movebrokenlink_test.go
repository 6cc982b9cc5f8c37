package simcloud_test

import (
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/internal/test/memnet"
	"github.com/halleycomet/halley/internal/test/simcloud"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// linkBetween returns the connection on which the receiver gets the sender's messages. The receiver has dialled it.
func linkBetween(sender, receiver *simcloud.Comet) memnet.Scope {
	return receiver.With(sender.Host).RemotePort(simcloud.BayeuxPort)
}

// A link that is merely cut resumes without loss. Here a link loses its session and its messages after the Cut, and is
// replaced in time for all marks to arrive. So only the check of the links can tell that the session has missed something.
func TestLinkThatLosesMessagesAfterTheCutEndsTheSession(t *testing.T) {
	testenv.LongSimulation(t)
	t.Parallel()
	for name, isLostAtOld := range map[string]bool{"at the old comet": true, "at the new comet": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simcloud.Test(t, func(c *simcloud.Cloud) { testLossAfterTheCut(c, isLostAtOld) })
		})
	}
}

func testLossAfterTheCut(c *simcloud.Cloud, isLostAtOld bool) {
	const linkQueue = 256 << 10
	s := newAskScene(c, func(cfg *simcloud.CometConfig) {
		cfg.Server.MaxQueueBytes = linkQueue
		cfg.Server.PeerQueueFactor = 1
	})
	p := s.addPoller()
	next := s.addComet()
	third := s.addComet()
	s.beginDrain(third)

	// The new comet queues what follows the third comet's mark, and the old comet what precedes it.
	receiver := next
	delayed := linkBetween(third, s.old) // carries the mark
	if isLostAtOld {
		receiver = s.old
		delayed = linkBetween(s.old, third) // carries the Cut
	}
	login := s.newLogin()
	receiver.AddClient(client.WebSocket, []string{burstChannel}, func(cfg *client.Config) {
		cfg.HandshakeExt = func() bayeux.RawJSON { return login }
	})
	c.Settle()
	s.feedPlain(feedPause, third)
	p.keepPolling(feedPause)

	delayed.Freeze()
	s.beginMoves(onDrain)
	c.Until("the new comet has the offer", func() bool { return p.isAt(next) })
	time.Sleep(hopsOfAMove * hop)

	broken := linkBetween(third, receiver)
	broken.Freeze()
	s.burst(third, 4*linkQueue)
	time.Sleep(5 * feedPause)
	broken.Cut()
	broken.Heal()
	time.Sleep(1500 * time.Millisecond)
	delayed.Heal()

	time.Sleep(time.Second)
	s.finishPollers()
	if !p.hasEnded() {
		c.Error("the session has continued, want its client to be told to handshake")
	}
}
