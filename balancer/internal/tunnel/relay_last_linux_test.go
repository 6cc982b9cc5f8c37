package tunnel

import (
	"slices"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/chunk"
	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/net/wsframe/wsframetest"
)

func TestTunnelForwardsTheLastBytesOfAClientThatIsGone(t *testing.T) {
	t.Parallel()
	everyKind(t, func(t *testing.T, k kind) {
		for name, isBehind := range map[string]bool{"it has read everything": false, "it is behind": true} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				h := k.newManualTunnel(t, long)
				if isBehind {
					h.fillBacklog(&h.l.down)
				}
				last := slices.Concat(wsframetest.Frame(1, true, make([]byte, chunk.Size), true), wsframe.MaskedClose(wsframe.Normal))
				h.do(func() {
					h.clientSends(last)
					h.failWriteToClient()
				})
				h.expectBytes(h.comet, last)
				h.expectEnd(None)
			})
		}
	})
}

func TestLastBytesWaitForTheCometOnlyBriefly(t *testing.T) {
	t.Parallel()
	h := plain.newManualTunnel(t, long)
	h.fillBacklog(&h.l.up)
	h.do(h.failWriteToClient)
	if h.finished() {
		t.Fatal("the tunnel has ended with bytes that the comet could still take")
	}
	h.deliverTimeout(&h.l.client)
	h.expectEnd(None)
}

// failWriteToClient resets the client's connection, and writes until the tunnel notices. It runs in the loop.
func (h *manualTunnel) failWriteToClient() {
	ResetConn(h.wire.peer)
	write := func() bool {
		if h.l.down.backlog != nil {
			return h.l.flush(&h.l.down)
		}
		return h.l.forward(&h.l.down, wsframetest.Frame(1, true, []byte("reply"), false))
	}
	for end := time.Now().Add(10 * time.Second); write(); {
		if time.Now().After(end) {
			h.t.Error("writes to the client do not fail")
			return
		}
	}
}
