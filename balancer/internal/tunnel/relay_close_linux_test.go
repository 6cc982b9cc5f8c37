package tunnel

import (
	"errors"
	"io"
	"slices"
	"syscall"
	"testing"

	"github.com/halleycomet/halley/balancer/internal/chunk"
	"github.com/halleycomet/halley/balancer/internal/eventloop"
	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/net/wsframe/wsframetest"
)

// A comet's last data and its EOF may arrive in one event.
func TestTunnelReadsToTheEnd(t *testing.T) { t.Parallel(); everyKind(t, testTunnelReadsToTheEnd) }

func testTunnelReadsToTheEnd(t *testing.T, k kind) {
	t.Parallel()
	h := k.newManualTunnel(t, long)
	last := wsframetest.Frame(1, true, []byte("last"), false)
	h.do(func() {
		h.comet.Write(last)
		h.comet.Close()
		h.awaitReadable(&h.l.comet, len(last))
	})
	h.expectBytes(h.client, last, wsframe.CloseFrame(wsframe.Restart))
	h.expectEOF(h.client)
	h.client.Close()
	h.expectEnd(None)
}

// A dead comet is reset at once. Further data from the client is dropped and not counted.
func TestTunnelLetsADeadCometGo(t *testing.T) { t.Parallel(); everyKind(t, testTunnelLetsADeadCometGo) }

func testTunnelLetsADeadCometGo(t *testing.T, k kind) {
	t.Parallel()
	h := k.newManualTunnel(t, long)
	h.fillBacklog(&h.l.up)
	h.do(func() {
		h.l.reason.Store(uint32(CometDown))
		h.l.applyPendingClose()
		if h.l.comet.Open() || h.l.up.backlog != nil || h.l.finished {
			t.Errorf("open: %v, finished: %v", h.l.comet.Open(), h.l.finished)
		}
	})
	h.expectBytes(h.client, wsframe.CloseFrame(wsframe.Restart))
	h.expectEOF(h.client)
	h.client.Write([]byte("too late"))
	h.client.Close()
	h.expectEnd(CometDown)
	if h.l.in != int64(len(muchMore)) {
		t.Errorf("%d bytes are counted, of %d", h.l.in, len(muchMore))
	}
	if _, err := io.Copy(io.Discard, h.comet); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the comet was told %v", err)
	}
}

// A healthy comet gets the client's data in flight, and time to close. Its own further data is dropped.
func TestTunnelEndsGentlyByHand(t *testing.T) {
	t.Parallel()
	everyKind(t, testTunnelEndsGentlyByHand)
}

func testTunnelEndsGentlyByHand(t *testing.T, k kind) {
	said, more := wsframetest.Frame(1, true, []byte("said"), true), wsframetest.Frame(1, true, []byte("more"), true)
	begin := func(t *testing.T) *manualTunnel {
		t.Parallel()
		h := k.newManualTunnel(t, long)
		h.client.Write(said)
		h.expectBytes(h.comet, said)
		h.l.CloseNow(Stopping)
		h.expectBytes(h.client, wsframe.CloseFrame(wsframe.GoingAway))
		h.expectEOF(h.client)
		h.client.Write(more)
		h.expectBytes(h.comet, more)
		return h
	}
	t.Run("both end", func(t *testing.T) {
		h := begin(t)
		h.client.Close()
		h.expectEOF(h.comet)
		if h.finished() {
			t.Fatal("it does not wait for the comet")
		}
		h.comet.Write(wsframetest.Frame(1, true, []byte("dropped"), false))
		h.comet.Close()
		h.expectEnd(Stopping)
	})
	t.Run("the comet ends first", func(t *testing.T) {
		h := begin(t)
		h.comet.Close()
		until(t, "its end is read", func() (read bool) { h.do(func() { read = h.l.down.atEOF }); return read })
		if h.finished() {
			t.Fatal("it does not wait for the client")
		}
		h.client.Close()
		h.expectEnd(Stopping)
	})
	t.Run("neither ends", func(t *testing.T) {
		h := begin(t)
		h.deliverTimeout(&h.l.client)
		h.expectEOF(h.comet)
		if h.finished() {
			t.Fatal("it does not wait for the comet")
		}
		h.deliverTimeout(&h.l.comet)
		h.expectEnd(Stopping)
	})
	t.Run("the comet takes nothing", func(t *testing.T) {
		t.Parallel()
		h := k.newManualTunnel(t, long)
		h.fillBacklog(&h.l.up)
		h.l.CloseNow(Stopping)
		h.expectBytes(h.client, wsframe.CloseFrame(wsframe.GoingAway))
		h.deliverTimeout(&h.l.client)
		if !h.finished() {
			t.Error("it waits for a comet that cannot be told the end")
		}
		h.expectEnd(Stopping)
	})
}

// A comet that misses the close deadline is forwarded to the end of its current frame.
func TestTunnelHearsALateComet(t *testing.T) { t.Parallel(); everyKind(t, testTunnelHearsALateComet) }

func testTunnelHearsALateComet(t *testing.T, k kind) {
	t.Parallel()
	h := k.newManualTunnel(t, long)
	two := wsframetest.Frame(1, true, make([]byte, 2*chunk.Size), false)
	h.comet.Write(two[:len(two)-chunk.Size])
	h.expectBytes(h.client, two[:len(two)-chunk.Size])
	h.l.CloseGracefully(Stopping)
	h.expectBytes(h.comet, toldTheComet)
	h.deliverTimeout(&h.l.comet)
	h.do(func() {
		h.comet.Write(two[len(two)-chunk.Size:])
		h.awaitReadable(&h.l.comet, chunk.Size)
		h.l.Ready(&h.l.comet, eventloop.Readable)
		if !h.l.finalSent {
			t.Error("it waits for more")
		}
	})
	h.expectBytes(h.client, two[len(two)-chunk.Size:], wsframe.CloseFrame(wsframe.GoingAway))
	h.expectEOF(h.client)
	h.client.Close()
	h.comet.Close()
	h.expectEnd(Stopping)
}

// All available data of a late comet is forwarded, even over several turns.
func TestTunnelHearsALateCometOut(t *testing.T) {
	t.Parallel()
	everyKind(t, testTunnelHearsALateCometOut)
}

func testTunnelHearsALateCometOut(t *testing.T, k kind) {
	t.Parallel()
	h := k.newManualTunnel(t, long)
	more := wsframetest.Frame(1, true, []byte("more"), false)
	h.l.CloseGracefully(Stopping)
	h.expectBytes(h.comet, toldTheComet)
	h.do(func() {
		h.comet.Write(more)
		h.awaitReadable(&h.l.comet, len(more))
		h.l.down.mayRead = true
		h.l.Ready(&h.l.comet, eventloop.Expired)
	})
	h.expectBytes(h.client, more, wsframe.CloseFrame(wsframe.GoingAway))
	h.expectEOF(h.client)
	h.client.Close()
	h.comet.Close()
	h.expectEnd(Stopping)
}

// A comet that has sent a close frame gets all of the client's data, and no close frame from the balancer.
func TestTunnelOfACometThatSaidGoodbye(t *testing.T) {
	t.Parallel()
	everyKind(t, testTunnelOfACometThatSaidGoodbye)
}

func testTunnelOfACometThatSaidGoodbye(t *testing.T, k kind) {
	t.Parallel()
	h := k.newManualTunnel(t, long)
	bye := wsframetest.Frame(8, true, []byte{3, 232}, false)
	said, answer := wsframetest.Frame(1, true, []byte("said"), true), wsframetest.Frame(8, true, []byte{3, 232}, true)
	h.comet.Write(bye)
	h.expectBytes(h.client, bye)
	h.l.CloseGracefully(Stopping)
	h.do(func() {
		h.clientSends(slices.Concat(said, answer))
	})
	h.expectBytes(h.comet, said, answer)
	h.comet.Close()
	h.expectEOF(h.client)
	h.client.Close()
	h.expectEnd(None)
}

// A comet that can no longer be written to gets no close frame. The tunnel ends with its EOF.
func TestTunnelOfACometThatTakesNothingMore(t *testing.T) {
	everyKind(t, testTunnelOfACometThatTakesNothingMore)
}

func testTunnelOfACometThatTakesNothingMore(t *testing.T, k kind) {
	for name, happens := range map[string]func(h *manualTunnel){
		"a write fails": func(h *manualTunnel) {
			h.fillBacklog(&h.l.up)
			h.do(func() {
				h.l.handleWriteError(&h.l.up)
				if h.l.up.backlog != nil {
					h.t.Error("something is kept for it")
				}
			})
		},
		"the client ended": func(h *manualTunnel) { h.client.CloseWrite(); h.expectEOF(h.comet) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := k.newManualTunnel(t, long)
			happens(h)
			h.do(func() {
				h.l.graceful.Store(uint32(Stopping))
				h.l.applyPendingClose()
			})
			h.comet.Close()
			h.expectBytes(h.client, wsframe.CloseFrame(wsframe.Restart))
			h.expectEOF(h.client)
			h.client.Close()
			h.expectEnd(None)
		})
	}
}

// Bytes and close requests from before the start of the tunnel are taken into account.
func TestTunnelStartsWithinItsEnd(t *testing.T) {
	t.Parallel()
	everyKind(t, testTunnelStartsWithinItsEnd)
}

func testTunnelStartsWithinItsEnd(t *testing.T, k kind) {
	t.Parallel()
	h := k.newManualTunnel(t, long)
	said, half := wsframetest.Frame(1, true, []byte("said"), true), wsframetest.Frame(1, true, []byte("of a frame"), false)
	h.do(func() {
		h.l.graceful.Store(uint32(Stopping))
		h.l.start(Preamble{[]byte("answer"), half[:5], said[:7]})
	})
	h.expectBytes(h.client, []byte("answer"), half[:5])
	h.expectBytes(h.comet, said[:7])
	h.client.Write(said[7:])
	h.expectBytes(h.comet, said[7:], toldTheComet)
	h.deliverTimeout(&h.l.comet)
	h.do(func() {
		if h.l.finalSent {
			t.Error("its client is told the end within a frame")
		}
	})
	h.comet.Write(half[5:])
	h.expectBytes(h.client, half[5:], wsframe.CloseFrame(wsframe.GoingAway))
	h.expectEOF(h.client)
	h.client.Close()
	h.comet.Close()
	h.expectEnd(Stopping)

	h = k.newManualTunnel(t, long)
	h.do(func() {
		h.l.reason.Store(uint32(CometDown))
		h.l.start(Preamble{Answer: []byte("answer")})
	})
	h.expectBytes(h.client, []byte("answer"), wsframe.CloseFrame(wsframe.Restart))
	h.client.Close()
	h.expectEnd(CometDown)
}

// All messages are counted, including those before the start and those during the close.
func TestTunnelCountsMessages(t *testing.T) { t.Parallel(); everyKind(t, testTunnelCountsMessages) }

func testTunnelCountsMessages(t *testing.T, k kind) {
	t.Parallel()
	h := k.newManualTunnel(t, long)
	said, heard, bye := wsframetest.Frame(1, true, []byte("said"), true), wsframetest.Frame(2, true, []byte("heard"), false), wsframetest.Frame(8, true, []byte{3, 233}, false)
	h.do(func() {
		h.l.start(Preamble{Answer: []byte("answer"), Frames: slices.Concat(heard, heard), Early: said})
	})
	h.expectBytes(h.client, []byte("answer"), heard, heard)
	h.expectBytes(h.comet, said)
	h.l.CloseGracefully(Draining)
	expectCloseFrame(t, h.comet, Draining)
	h.comet.Write(slices.Concat(heard, bye))
	h.expectBytes(h.client, heard, wsframe.CloseFrame(wsframe.Restart))
	h.client.Close()
	h.comet.Close()
	h.expectEnd(Draining)
	if n := h.l.owner.(*owner).messages.Load(); n != 4 {
		t.Errorf("%d messages", n)
	}
}
