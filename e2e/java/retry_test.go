//go:build e2e

package java

import (
	"errors"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/cut"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
)

// CometD's Java client pauses for a second after a failed poll. If the lost response leaves during that pause, the retry
// follows it as closely as a handwritten client's next poll would. Only the handshake tells the two apart.
func TestPollerThatLosesAResponseGetsANewSession(t *testing.T) {
	t.Parallel()
	m := cloud.New(t).Comet("comet-1")
	network := cut.New(t, m.Listen)
	poller := peer.Start(t, peer.Options{Project: "java-client", URL: "http://" + network.Addr() + cloud.Path, Transport: peer.LongPolling})
	poller.Subscribe("/chat")
	poller.Subscribed(proc.Patience, 0, "/chat")
	other := wire.New(t, m.URL())
	other.MustHandshake()

	// changeNetworks returns when the client is back.
	changeNetworks := func(before string, meanwhile func()) {
		other.MustPublish("/chat", before)
		poller.Message(proc.Patience, 0, "/chat", before)
		proc.Until(t, proc.Patience, "the comet holds a poll", func() error {
			if m.Counter("halley_comet_held_polls") == 0 {
				return errors.New("not yet")
			}
			return nil
		})
		mark := poller.Mark()
		network.Abandon()
		meanwhile()
		poller.Connected(proc.Patience, mark)
	}

	changeNetworks("1", func() {})
	if n := poller.Times("handshake"); n != 1 {
		t.Fatalf("got %d sessions without traffic, want 1", n)
	}
	changeNetworks("2", func() {
		time.Sleep(300 * time.Millisecond) // the fault's own time
		other.MustPublish("/chat", "3")
	})
	if poller.Times("handshake") == 1 {
		poller.Message(proc.Patience, 0, "/chat", "3") // On a stalled machine, the publish comes after the retry.
	}
}
