package tunnel

import (
	"io"
	"slices"
	"testing"

	"github.com/halleycomet/halley/balancer/internal/eventloop"
	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/net/wsframe/wsframetest"
)

// asked is a tunnel whose comet was sent a close frame.
func (k kind) asked(t *testing.T, why CloseReason) *manualTunnel {
	t.Helper()
	h := k.tunnelWithBuffers(t, long, 0)
	h.l.CloseGracefully(why)
	expectCloseFrame(t, h.comet, why)
	return h
}

// tells has both sides say something before the loop looks at either, at the comet first.
func (h *manualTunnel) tells(client, comet []byte) {
	h.t.Helper()
	h.do(func() {
		h.clientSends(client)
		h.comet.Write(comet)
		h.awaitReadable(&h.l.comet, len(comet))
		h.l.Ready(&h.l.comet, eventloop.Readable)
	})
}

// over ends both sides.
func (h *manualTunnel) over(why CloseReason) {
	h.t.Helper()
	h.expectEOF(h.client)
	h.client.Close()
	h.comet.Close()
	h.expectEnd(why)
}

// Messages sent after the comet got a close frame are refused, even if still unread when it answers. The refusals come
// between its last message and the close frame.
func TestTunnelRefusesLateMessages(t *testing.T) { everyKind(t, testTunnelRefusesLateMessages) }

func testTunnelRefusesLateMessages(t *testing.T, k kind) {
	for _, tc := range lateCases {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			h := k.asked(t, Stopping)
			h.tells(tc.said, slices.Concat(cometSays, cometGoes))
			h.expectBytes(h.client, cometSays, tc.heard, wsframe.CloseFrame(wsframe.GoingAway))
			h.over(Stopping)
			if h.l.in != 0 {
				t.Errorf("%d bytes in", h.l.in)
			}
		})
	}
}

// The client has answerTime to finish a partial message.
func TestTunnelHearsAMessageOut(t *testing.T) {
	t.Parallel()
	everyKind(t, testTunnelHearsAMessageOut)
}

func testTunnelHearsAMessageOut(t *testing.T, k kind) {
	half := slices.Concat(text("whole"), wsframetest.Frame(1, false, []byte("half"), true))
	waits := func(t *testing.T) *manualTunnel {
		t.Parallel()
		h := k.asked(t, Draining)
		h.tells(half, cometGoes)
		h.do(func() {
			if h.l.finalSent {
				t.Error("it does not wait for the rest")
			}
		})
		return h
	}
	t.Run("its rest comes", func(t *testing.T) {
		h := waits(t)
		h.client.Write(slices.Concat(wsframetest.Frame(0, true, []byte(" a message"), true), text("more")))
		h.expectBytes(h.client, answer("whole"), answer("half a message"), answer("more"), wsframe.CloseFrame(wsframe.Restart))
		h.over(Draining)
	})
	t.Run("it does not", func(t *testing.T) {
		h := waits(t)
		h.deliverTimeout(&h.l.comet)
		h.expectBytes(h.client, answer("whole"), wsframe.CloseFrame(wsframe.Restart))
		h.over(Draining)
	})
	t.Run("the client ends", func(t *testing.T) {
		h := waits(t)
		h.client.CloseWrite()
		h.deliverTimeout(&h.l.comet)
		h.expectBytes(h.client, answer("whole"), wsframe.CloseFrame(wsframe.Restart))
		h.over(Draining)
	})
}

// The comet gets its close frame between two messages, never between fragments. If the client does not finish its
// message, it gets its close frame first, and the comet gets the rest.
func TestTunnelPassesAMessageWhole(t *testing.T) {
	t.Parallel()
	everyKind(t, testTunnelPassesAMessageWhole)
}

func testTunnelPassesAMessageWhole(t *testing.T, k kind) {
	begin, rest := wsframetest.Frame(1, false, []byte("be"), true), wsframetest.Frame(0, true, []byte("gun"), true)
	begun := func(t *testing.T) *manualTunnel {
		t.Parallel()
		h := k.newManualTunnel(t, long)
		h.client.Write(begin)
		h.expectBytes(h.comet, begin)
		h.l.CloseGracefully(Stopping)
		return h
	}
	t.Run("in time", func(t *testing.T) {
		h := begun(t)
		h.client.Write(slices.Concat(rest, text("late")))
		h.expectBytes(h.comet, rest, toldTheComet)
		io.CopyN(io.Discard, h.comet, 14)
		h.comet.Write(cometGoes)
		h.expectBytes(h.client, answer("late"), wsframe.CloseFrame(wsframe.GoingAway))
		h.over(Stopping)
	})
	t.Run("too late", func(t *testing.T) {
		h := begun(t)
		h.deliverTimeout(&h.l.comet)
		h.expectBytes(h.client, wsframe.CloseFrame(wsframe.GoingAway))
		h.client.Write(rest)
		h.expectBytes(h.comet, rest)
		h.over(Stopping)
	})
}

// Within an unfinished message of the comet, the client gets a close frame but no refusals.
func TestTunnelRefusesNothingWithinAMessage(t *testing.T) {
	t.Parallel()
	everyKind(t, testTunnelRefusesNothingWithinAMessage)
}

func testTunnelRefusesNothingWithinAMessage(t *testing.T, k kind) {
	t.Parallel()
	h := k.asked(t, Stopping)
	half := wsframetest.Frame(1, false, []byte("half"), false)
	h.tells(text("late"), half)
	h.deliverTimeout(&h.l.comet)
	h.expectBytes(h.client, half, wsframe.CloseFrame(wsframe.GoingAway))
	h.over(Stopping)
}
