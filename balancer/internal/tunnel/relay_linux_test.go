package tunnel

import (
	"errors"
	"io"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/chunk"
	"github.com/halleycomet/halley/balancer/internal/eventloop"
	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/net/wsframe/wsframetest"
)

// long is a timeout that never expires in a test.
const long = 10 * time.Minute

// clientFallsBehind makes the tunnel buffer output for a client that also sends something. Over TLS the
// client must send first, because nothing is read from it while it is behind.
func (h *manualTunnel) clientFallsBehind(k kind, send func()) {
	h.t.Helper()
	if k == overTLS {
		send()
		h.fillBacklog(&h.l.down)
		return
	}
	h.fillBacklog(&h.l.down)
	send()
}

// What a client sends while it is behind reaches the comet, at the latest when it has caught up.
func TestTunnelHearsAClientThatWasBehind(t *testing.T) {
	everyKind(t, func(t *testing.T, k kind) {
		h := k.newManualTunnel(t, long)
		h.fillBacklog(&h.l.down)
		h.do(func() { h.clientSends(text("meanwhile")) })
		h.client.CloseWrite()
		h.expectBytes(h.client, muchMore)
		h.expectBytes(h.comet, text("meanwhile"))
		h.expectEOF(h.comet)
	})
}

// A side's backlog is flushed before it gets the close frame.
func TestTunnelKeepsTheEnd(t *testing.T) { t.Parallel(); everyKind(t, testTunnelKeepsTheEnd) }

func testTunnelKeepsTheEnd(t *testing.T, k kind) {
	t.Parallel()
	h := k.newManualTunnel(t, long)
	h.clientFallsBehind(k, func() {
		h.client.CloseWrite()
		h.expectEOF(h.comet)
	})
	h.deliverTimeout(&h.l.comet) // which has not ended, too
	if h.finished() {
		t.Fatal("it has ended without what was kept")
	}
	h.expectBytes(h.client, muchMore, wsframe.CloseFrame(wsframe.Restart))
	h.expectEOF(h.client)
	h.expectEnd(None)
}

// A client that does not read cannot delay the close by sending.
func TestTunnelEndsWithoutItsClient(t *testing.T) {
	t.Parallel()
	everyKind(t, testTunnelEndsWithoutItsClient)
}

func testTunnelEndsWithoutItsClient(t *testing.T, k kind) {
	for name, says := range map[string]func(h *manualTunnel){
		"silent":         func(*manualTunnel) {},
		"within a frame": func(h *manualTunnel) { h.client.Write([]byte("more")) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := k.newManualTunnel(t, long)
			h.clientFallsBehind(k, func() {
				h.client.Write(wsframetest.Frame(2, true, make([]byte, 1<<20), true)[:100])
				h.expectBytes(h.comet, wsframetest.Frame(2, true, make([]byte, 1<<20), true)[:100])
			})
			h.l.CloseGracefully(Draining)
			h.l.CloseNow(CometDown)
			h.awaitTimeout(&h.l.client, func() { says(h) })
			h.do(func() { h.l.Ready(&h.l.client, eventloop.Expired) })
			h.expectEnd(CometDown)
		})
	}
}

// A client that reads slowly is not stuck. A stuck one is reset, and its backlog dropped.
func TestTunnelIsPatient(t *testing.T) { t.Parallel(); everyKind(t, testTunnelIsPatient) }

func testTunnelIsPatient(t *testing.T, k kind) {
	t.Parallel()
	h := k.newManualTunnel(t, long)
	late := func() {
		if h.l.down.backlog != nil {
			h.l.down.backlog.lastProgress = time.Time{}
		}
		h.l.Ready(&h.l.client, eventloop.Expired)
	}
	h.do(func() {
		h.l.down.backlog = newBacklog(muchMore, time.Time{}) // of which something can be taken now
		late()
		if k := h.l.down.backlog; h.l.finished || k == nil || k.off == 0 || !k.lastProgress.Equal(h.l.loop.Now()) {
			t.Errorf("its client took something, finished: %v", h.l.finished)
		}
	})
	until(t, "its client takes nothing more", func() bool { h.do(late); return h.finished() })
	h.expectEnd(ClientStuck)
	h.client.SetReadDeadline(time.Now().Add(20 * time.Second))
	if _, err := io.Copy(io.Discard, h.client); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the client is told %v", err)
	}
}

// The backlog is retried at the timeout, and the deadline is cleared once it is flushed.
func TestTunnelCatchesUp(t *testing.T) { t.Parallel(); everyKind(t, testTunnelCatchesUp) }

func testTunnelCatchesUp(t *testing.T, k kind) {
	t.Parallel()
	h := k.newManualTunnel(t, 40*time.Millisecond)
	h.do(func() {
		h.l.down.backlog = newBacklog([]byte("kept"), h.l.loop.Now())
		h.l.Ready(&h.l.client, eventloop.Expired)
		if h.l.finished || h.l.down.backlog != nil {
			t.Errorf("finished: %v", h.l.finished)
		}
	})
	h.do(func() {
		h.l.down.backlog = newBacklog([]byte("and more"), h.l.loop.Now())
		h.l.setWriteTimeout(clientSide)
		h.l.Ready(&h.l.client, eventloop.Writable)
		h.l.loop.Timeouts(200 * time.Millisecond).Set(&h.l.comet)
	})
	h.expectBytes(h.client, []byte("keptand more"))
	h.awaitTimeout(&h.l.comet, func() {})
	h.do(func() {
		if n := h.passed[&h.l.client]; n != 0 {
			t.Errorf("the time of a side that has taken all passed %d times", n)
		}
	})
}

// The comet's time to answer a close frame starts when its backlog is flushed.
func TestTunnelWaitsForTheAnswer(t *testing.T) {
	t.Parallel()
	everyKind(t, testTunnelWaitsForTheAnswer)
}

func testTunnelWaitsForTheAnswer(t *testing.T, k kind) {
	t.Parallel()
	h := k.newManualTunnel(t, long)
	h.fillBacklog(&h.l.up)
	h.l.CloseGracefully(Draining)
	h.expectBytes(h.comet, muchMore)
	expectCloseFrame(t, h.comet, Draining)
	h.client.Write(wsframetest.Frame(1, true, []byte("too late"), true))
	h.deliverTimeout(&h.l.comet)
	h.expectBytes(h.client, wsframetest.Frame(1, true, []byte("no too late"), false), wsframe.CloseFrame(wsframe.Restart))
	h.expectEOF(h.client)
	h.client.Close()
	h.expectEOF(h.comet)
	h.comet.Close()
	h.expectEnd(Draining)
	if h.l.in != int64(len(muchMore)) {
		t.Errorf("the client has sent %d bytes, it says", h.l.in)
	}
}

// The write timeout applies to a comet also while its close frame is awaited.
func TestTunnelLooksAtTheComet(t *testing.T) { t.Parallel(); everyKind(t, testTunnelLooksAtTheComet) }

func testTunnelLooksAtTheComet(t *testing.T, k kind) {
	t.Parallel()
	h := k.newManualTunnel(t, 40*time.Millisecond)
	h.fillBacklog(&h.l.up)
	h.do(func() {
		h.l.graceful.Store(uint32(Draining))
		h.l.applyPendingClose()
		h.l.loop.Timeouts(answerTime / 2).Set(&h.l.client)
	})
	h.awaitTimeout(&h.l.comet, func() {})
	h.do(func() {
		if h.first != &h.l.comet { // on a busy machine both may have passed by now
			t.Error("it had the time of an answer")
		}
	})
}

// A buffer that has grown does not return to the pool.
func TestBacklogBuffers(t *testing.T) {
	for range 100 {
		d := stream{backlog: newBacklog(muchMore, time.Time{})}
		d.dropBacklog()
		d.backlog = newBacklog(nil, time.Time{})
		if n := cap(d.backlog.buf); n != chunk.Size || d.backlog.off != 0 {
			t.Fatalf("%d bytes, %d have left", n, d.backlog.off)
		}
	}
}

// Each direction forwards a bounded amount per turn.
func TestTunnelTurnIsBounded(t *testing.T) { everyKind(t, testTunnelTurnIsBounded) }

// A panic in a parser ends its tunnel, and the loop goes on.
func TestPanicEndsItsTunnel(t *testing.T) {
	everyKind(t, func(t *testing.T, k kind) {
		for name, loop := range map[string]*eventloop.Loop{"loop": startLoops(t).Next(), "goroutines": nil} {
			o := k.openTunnel(t)
			o.sides.OnAdopted = func() func() { return o.sides.Release }
			o.Start(loop, Preamble{})
			// The tunnel does not end within a frame of the comet's, however late the client's message comes.
			begun := wsframetest.Frame(1, true, []byte("unfinished"), false)[:3]
			o.comet.Write(begun)
			if _, err := io.ReadFull(o.client, begun); err != nil {
				t.Fatal(err)
			}
			o.CloseGracefully(Stopping)
			if _, err := io.ReadFull(o.comet, make([]byte, 8)); err != nil { // the close frame
				t.Fatal(err)
			}
			o.client.Write(wsframetest.Frame(1, true, []byte("panic"), true))
			<-o.ended
			if n := o.owner.(*owner).panics.Load(); n != 1 || o.released != 1 {
				t.Errorf("%s: %d panics were reported, and the comet's connection was given up %d times", name, n, o.released)
			}
			if loop != nil && !loop.Post(func() {}) {
				t.Error("the loop has ended")
			}
		}
	})
}

// costlyMover is a reattacher for which every call is a whole turn's work. The tunnel calls none of its other methods here.
type costlyMover struct {
	Reattacher
	calls int
}

func (m *costlyMover) FromClient(p []byte, _ time.Time, _ bool) Verdict {
	m.calls++
	return Verdict{Pass: p, Work: eventloop.Turn}
}

func (m *costlyMover) FromComet([]byte, bool) Verdict {
	m.calls++
	return Verdict{Work: eventloop.Turn}
}

// What the reattacher does counts against the turn of the side whose bytes it reads.
func TestWorkOfTheMoverEndsTheTurn(t *testing.T) {
	t.Parallel()
	h, reattacher := plain.tunnelWithBuffers(t, long, 0), new(costlyMover)
	up, down := wsframetest.Frame(2, true, make([]byte, 2*chunk.Size), true), wsframetest.Frame(2, true, make([]byte, 2*chunk.Size), false)
	h.do(func() {
		h.l.reattacher = reattacher
		h.clientSends(up)
		h.comet.Write(down)
		h.awaitReadable(&h.l.comet, len(down))
		h.l.Ready(&h.l.client, eventloop.Readable)
		h.l.Ready(&h.l.comet, eventloop.Readable)
		if reattacher.calls != 2 {
			t.Errorf("%d calls in one round, want one for each side", reattacher.calls)
		}
	})
	h.expectBytes(h.comet, up)
	h.expectBytes(h.client, down)
	h.do(h.l.closeBoth)
}
