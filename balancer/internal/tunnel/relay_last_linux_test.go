package tunnel

import (
	"errors"
	"io"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/chunk"
	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/net/wsframe/wsframetest"
	"github.com/halleycomet/halley/internal/web/movewire"
)

// A page that is left does not wait for replies, so a write to it can fail before its last publishes have been forwarded.

var someReply = wsframetest.Frame(1, true, []byte("reply"), false)

func TestTunnelForwardsTheLastBytesOfAClientThatIsGone(t *testing.T) {
	t.Parallel()
	last := slices.Concat(wsframetest.Frame(1, true, make([]byte, chunk.Size), true), wsframe.MaskedClose(wsframe.Normal))
	// Each case returns what the comet has yet to read.
	for name, prepare := range map[string]func(*manualTunnel) []byte{
		"nobody is behind":     func(*manualTunnel) []byte { return nil },
		"the client is behind": func(h *manualTunnel) []byte { h.fillBacklog(&h.l.down); return nil },
		"the comet is behind":  func(h *manualTunnel) []byte { h.fillBacklog(&h.l.up); return muchMore },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			everyKind(t, func(t *testing.T, k kind) {
				h := k.newManualTunnel(t, long)
				h.l.owner.(*owner).releaseOrder = "release"
				earlier := prepare(h)
				h.do(func() {
					h.clientSends(last)
					h.failWriteToClient()
				})
				h.comet.Write(someReply) // If this stayed unread, the tunnel's close would discard what it has not sent yet.
				h.expectBytes(h.comet, earlier, last)
				h.expectEOF(h.comet)
				h.comet.Close()
				h.expectEnd(None)
			})
		})
	}
}

func TestMessageForAClientThatIsGoneCutsItOff(t *testing.T) {
	t.Parallel()
	for name, isReply := range map[string]bool{"message": false, "reply": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := plain.newManualTunnel(t, long)
			o := h.l.owner.(*owner)
			o.seesReplies.Store(true)
			h.do(h.failWriteToClient)
			h.expectEOF(h.comet)
			o.seesReplies.Store(isReply)
			h.comet.Write(someReply)
			h.comet.Close()
			h.expectEnd(None)
			if got := h.isCutOff(); got == isReply {
				t.Errorf("cut off: %v, want %v", got, !isReply)
			}
		})
	}
}

// A comet that moves sessions would take an orderly end as proof that the client has everything.
func TestCometIsResetIfAClientLeavesWhileBehind(t *testing.T) {
	t.Parallel()
	closeFrame := wsframe.MaskedClose(wsframe.Normal)
	for name, leave := range map[string]func(*manualTunnel){
		"without a close frame": func(*manualTunnel) {},
		"during a move": func(h *manualTunnel) {
			h.l.takeCometPing([]byte(movewire.BarrierPing))
			h.clientSends(closeFrame)
		},
		"with bytes that are held back": func(h *manualTunnel) {
			h.l.held = &heldBytes{Wait: endlessWait{}}
			h.clientSends(closeFrame)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := plain.newManualTunnel(t, long)
			h.l.owner.(*owner).releaseOrder = "release"
			h.fillBacklog(&h.l.down)
			h.do(func() {
				leave(h)
				h.failWriteToClient()
			})
			h.expectEnd(None)
			if n, err := io.Copy(io.Discard, h.comet); n > 0 || !errors.Is(err, syscall.ECONNRESET) {
				t.Errorf("the comet has read %d bytes and then %v, want only a reset", n, err)
			}
		})
	}
}

func TestLostCometGetsASecondCloseFrame(t *testing.T) {
	t.Parallel()
	for name, sendClose := range map[string]func(*manualTunnel){
		"after the client's":   func(h *manualTunnel) { h.client.Write(wsframe.MaskedClose(wsframe.GoingAway)) },
		"after the balancer's": func(h *manualTunnel) { h.l.CloseGracefully(Stopping) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := plain.newManualTunnel(t, long)
			sendClose(h)
			expectCloseFrame(t, h.comet, Stopping)
			h.l.CloseNow(CometDown)
			rest, err := io.ReadAll(h.comet)
			var frames wsframe.Follower
			if frames.Feed(rest); !frames.Closed() || !errors.Is(err, syscall.ECONNRESET) {
				t.Errorf("the comet has read % x and then %v, want a close frame and a reset", rest, err)
			}
		})
	}
}

type endlessWait struct{}

func (endlessWait) Review([]byte, bool) (Ruling, []byte) { return Stay, nil }
func (endlessWait) Cancel()                              {}

// failWriteToClient resets the client's connection, and writes until the tunnel notices. It runs in the loop.
func (h *manualTunnel) failWriteToClient() {
	ResetConn(h.wire.peer)
	for end := time.Now().Add(10 * time.Second); !h.l.isClientGone; {
		switch {
		case time.Now().After(end):
			h.t.Error("writes to the client do not fail")
			return
		case h.l.down.backlog != nil:
			h.l.flush(&h.l.down)
		default:
			h.l.forward(&h.l.down, someReply)
		}
	}
}
