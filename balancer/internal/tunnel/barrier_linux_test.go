package tunnel

import (
	"io"
	"slices"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/eventloop"
	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/net/wsframe/wsframetest"
	"github.com/halleycomet/halley/internal/web/movewire"
)

const someKey = "KEY"

// bystander is a Reattacher that passes everything on, and never takes the client.
type bystander struct{}

func (bystander) FromClient(p []byte, _ time.Time, _ bool) Verdict   { return Verdict{Pass: p} }
func (bystander) FromComet([]byte, bool) Verdict                     { return Verdict{} }
func (bystander) AwaitsConnect() bool                                { return false }
func (bystander) TryDetach(CloseReason, wsframe.Code) ([]byte, bool) { return nil, false }
func (bystander) Pong() []byte                                       { return nil }
func (bystander) TakeClient(eventloop.Conn, []byte)                  {}

// closeWitness is an Owner that keeps what it is told of the comet's close frame.
type closeWitness struct {
	*owner
	reason      string
	isAtBarrier bool
}

func (w *closeWitness) OnCometClose(reason []byte, isAtBarrier bool) {
	w.reason = string(reason)
	w.isAtBarrier = isAtBarrier
}

func (k kind) newTunnelWithBarrier(t *testing.T) (*manualTunnel, *closeWitness) {
	t.Helper()
	h := k.newManualTunnel(t, long)
	witness := &closeWitness{owner: &owner{ended: h.ended, releaseOrder: someOrder}}
	h.do(func() {
		h.l.owner = witness
		h.l.barrierKey = someKey
		h.l.reattacher = bystander{}
	})
	return h, witness
}

func cometPing(text string) []byte {
	return wsframe.AppendFrame(nil, wsframe.Fin|wsframe.OpPing, []byte(text))
}

// cometSends gives the tunnel p as the comet's, in reads of a size.
func (h *manualTunnel) cometSends(p []byte, size int) {
	for read := range slices.Chunk(p, size) {
		h.do(func() { h.l.forward(&h.l.down, read) })
	}
}

// expectSignal reads a control frame as the comet.
func (h *manualTunnel) expectSignal(op byte, text string) {
	h.t.Helper()
	frame := wsframe.Masked(wsframe.Message{Op: op, Payload: []byte(text)})
	h.comet.SetReadDeadline(time.Now().Add(20 * time.Second))
	if _, err := io.ReadFull(h.comet, frame); err != nil {
		h.t.Fatal(err)
	}
	decoder := wsframe.Decoder{Limit: wsframe.MaxControl}
	if m, _, err := decoder.Next(frame); err != nil || m.Op != op || string(m.Payload) != text {
		h.t.Fatalf("the comet gets opcode %d with %q (%v), want %d with %q", m.Op, m.Payload, err, op, text)
	}
}

func TestBarrierFollowsTheClientsPresentMessage(t *testing.T) {
	t.Parallel()
	begun := slices.Concat(
		wsframetest.Frame(wsframe.OpText, false, []byte("a"), true),
		wsframetest.Frame(wsframe.OpContinuation, true, []byte("b"), true),
	)
	next := wsframetest.Frame(wsframe.OpText, true, []byte("subscribe"), true)
	bye := wsframe.CloseFrameWithReason(wsframe.Restart, string(movewire.Finished))
	everyKind(t, func(t *testing.T, k kind) {
		for cut := 1; cut <= len(begun); cut++ {
			h, witness := k.newTunnelWithBarrier(t)
			h.client.Write(begun[:cut])
			h.expectBytes(h.comet, begun[:cut])
			h.cometSends(cometPing(movewire.BarrierPing), cut)
			h.client.Write(slices.Concat(begun[cut:], next))
			h.expectBytes(h.comet, begun[cut:])
			h.expectSignal(wsframe.OpPong, movewire.BarrierPong(someKey))
			h.do(func() {
				h.l.Ready(&h.l.client, eventloop.Readable)
				if h.l.in != int64(len(begun)) {
					t.Errorf("cut at %d: the comet has got %d bytes, want %d", cut, h.l.in, len(begun))
				}
			})

			// This client cannot go on with another comet, so the old one must see its subscribe after all.
			h.cometSends(bye, len(bye))
			h.expectBytes(h.client, bye)
			h.expectBytes(h.comet, next)
			if !witness.isAtBarrier {
				t.Errorf("cut at %d: the owner is not told of the barrier", cut)
			}
		}
	})
}

func TestControlFramesAreHeldUntilWhole(t *testing.T) {
	t.Parallel()
	passed := slices.Concat(cometPing("other"), wsframe.TextFrame(false, []byte("news")))
	bye := wsframe.CloseFrameWithReason(wsframe.Restart, string(movewire.Departed))
	all := slices.Concat(passed, cometPing(movewire.BarrierPing), passed, bye)
	for size := 1; size <= len(all); size++ {
		h, witness := plain.newTunnelWithBarrier(t)
		h.cometSends(all, size)
		h.expectBytes(h.client, passed, passed, bye)
		if witness.reason != string(movewire.Departed) {
			t.Errorf("in reads of %d bytes, the reason is %q, want %q", size, witness.reason, movewire.Departed)
		}
	}
}

func TestReleaseRequestClosesNothingUntilTheCometActs(t *testing.T) {
	t.Parallel()
	h, _ := plain.newTunnelWithBarrier(t)
	publish := wsframetest.Frame(wsframe.OpText, true, []byte("publish"), true)
	for range 2 {
		h.l.RequestRelease()
		h.expectSignal(wsframe.OpPing, movewire.ReleaseRequest(someKey))
		h.client.Write(publish)
		h.expectBytes(h.comet, publish)
	}
	if why := h.l.GracefulReason(); why != None {
		t.Errorf("the tunnel closes as %v, although the release was put off", why)
	}
	h.comet.Write(cometPing(movewire.UnmovablePing))
	h.expectSignal(wsframe.OpPing, someOrder)
}
