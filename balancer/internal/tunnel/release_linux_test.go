package tunnel

import (
	"errors"
	"io"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/net/wsframe/wsframetest"
)

const someOrder = "release KEY"

func newTunnelToMovingComet(t *testing.T) *manualTunnel {
	t.Helper()
	h := plain.newManualTunnel(t, long)
	h.do(func() { h.l.owner.(*owner).releaseOrder = someOrder })
	return h
}

// The comet must see a subscribe that the client sends after the order, or it would pass the session on without it.
func TestCometHearsTheClientAfterAReleaseOrder(t *testing.T) {
	t.Parallel()
	h := newTunnelToMovingComet(t)
	h.l.CloseGracefully(Draining)
	ping := make([]byte, len(wsframe.Masked(wsframe.Message{Op: wsframe.OpPing, Payload: []byte(someOrder)})))
	if _, err := io.ReadFull(h.comet, ping); err != nil {
		t.Fatal(err)
	}
	decoder := wsframe.Decoder{Limit: wsframe.MaxControl}
	if m, _, err := decoder.Next(ping); err != nil || m.Op != wsframe.OpPing || string(m.Payload) != someOrder {
		t.Fatalf("the comet gets opcode %d with %q: %v", m.Op, m.Payload, err)
	}
	late := wsframetest.Frame(wsframe.OpText, true, []byte("subscribe"), true)
	if _, err := h.client.Write(late); err != nil {
		t.Fatal(err)
	}
	h.expectBytes(h.comet, late)
}

func TestCometLearnsWhetherItsMessagesWerePassedOn(t *testing.T) {
	t.Parallel()
	for _, hasBacklog := range []bool{false, true} {
		h := newTunnelToMovingComet(t)
		if hasBacklog {
			h.fillBacklog(&h.l.down)
		}
		h.do(h.l.closeComet)
		h.comet.SetReadDeadline(time.Now().Add(20 * time.Second))
		if _, err := io.ReadAll(h.comet); errors.Is(err, syscall.ECONNRESET) != hasBacklog {
			t.Errorf("with a backlog for the client (%t), the comet's connection ends with %v", hasBacklog, err)
		}
	}
}
