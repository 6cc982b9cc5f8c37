package tunnel

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/eventloop"
	"github.com/halleycomet/halley/internal/net/tcpinfo"
	"github.com/halleycomet/halley/internal/net/wsframe/wsframetest"
	"github.com/halleycomet/halley/internal/test/testenv"
	"golang.org/x/sys/unix"
)

// startLoops has one loop run until the test ends.
func startLoops(t testing.TB) *eventloop.Loops {
	t.Helper()
	loops := eventloop.New(1)
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { loops.Run(ctx) })
	t.Cleanup(func() { cancel(); wg.Wait() })
	until(t, "the loop runs", func() bool { return loops.Next().Post(func() {}) })
	return loops
}

// until waits until cond holds.
func until(t testing.TB, what string, cond func() bool) {
	t.Helper()
	testenv.Until(t, 20*time.Second, what, cond)
}

// manualTunnel is a tunnel in its own loop. The test decides when its timeouts are delivered, so nothing depends on the
// machine's speed.
type manualTunnel struct {
	t             *testing.T
	l             *loopDriver
	client, comet peer          // their own ends
	wire          *countingConn // the socket below client
	ended         chan CloseReason

	// Owned by the loop.
	passed map[*eventloop.Socket]int // timeouts of each side that have not been awaited yet
	first  *eventloop.Socket         // the side whose time has passed first
}

// newManualTunnel starts a tunnel with this write timeout and small socket buffers.
func (k kind) newManualTunnel(t *testing.T, limit time.Duration) *manualTunnel {
	t.Helper()
	return k.tunnelWithBuffers(t, limit, 32<<10)
}

// tunnelWithBuffers is one whose sockets have such buffers; 0 leaves them to the system.
func (k kind) tunnelWithBuffers(t *testing.T, limit time.Duration, size int) *manualTunnel {
	t.Helper()
	loop := startLoops(t).Next()
	h := &manualTunnel{t: t, ended: make(chan CloseReason, 1), passed: make(map[*eventloop.Socket]int)}
	h.l = &loopDriver{loop: loop, relay: relay{Tunnel: &Tunnel{writeTimeout: limit, release: func() {}, owner: &owner{ended: h.ended}}}}
	h.l.setDriver(h.l)
	client, outer := testenv.TCPPair(t)
	comet, inner := testenv.TCPPair(t)
	for _, c := range []*net.TCPConn{client, outer, comet, inner} {
		if size > 0 {
			c.SetReadBuffer(size)
			c.SetWriteBuffer(size)
		}
	}
	h.wire, h.comet = &countingConn{peer: outer}, inner
	var ours peer
	h.client, ours = k.connect(t, h.wire, client)
	h.l.tail = tcpinfo.NewTail(ours)
	h.do(func() {
		if err := loop.Adopt(&h.l.comet, comet, h); err != nil {
			t.Error(err)
		}
		if err := loop.Adopt(&h.l.client, client, h); err != nil {
			t.Error(err)
		} else if sec, ok := ours.(*eventloop.TLS); ok {
			h.l.client.UseTLS(sec)
		}
	})
	return h
}

// countingConn counts the bytes written.
type countingConn struct {
	peer
	written int
}

func (m *countingConn) Write(p []byte) (int, error) {
	n, err := m.peer.Write(p)
	m.written += n
	return n, err
}

// clientSends writes p as the client and waits, in the loop, until it has reached the tunnel's socket.
func (h *manualTunnel) clientSends(p []byte) {
	before := h.wire.written
	h.client.Write(p)
	h.awaitReadable(&h.l.client, h.wire.written-before)
}

// Ready withholds timeouts from the tunnel.
func (h *manualTunnel) Ready(s *eventloop.Socket, e eventloop.Events) {
	if e&eventloop.Expired != 0 {
		h.passed[s]++
		h.first = cmp.Or(h.first, s)
	}
	e &^= eventloop.Expired
	if e != 0 {
		h.l.Ready(s, e)
	}
}

// do runs a function in the loop.
func (h *manualTunnel) do(what func()) {
	h.t.Helper()
	done := make(chan struct{})
	if !h.l.loop.Post(func() { what(); close(done) }) {
		h.t.Fatal("the loop has ended")
	}
	<-done
}

// awaitTimeout waits for a side's next timeout, without delivering it.
func (h *manualTunnel) awaitTimeout(s *eventloop.Socket, meanwhile func()) {
	h.t.Helper()
	testenv.NeedRealTime(h.t)
	until(h.t, "its time passes", func() (passed bool) {
		meanwhile()
		h.do(func() {
			passed = h.passed[s] > 0
			if passed {
				h.passed[s]--
			}
		})
		return passed
	})
}

// deliverTimeout waits for a side's next timeout, and delivers it.
func (h *manualTunnel) deliverTimeout(s *eventloop.Socket) {
	h.t.Helper()
	h.awaitTimeout(s, func() {})
	h.do(func() { h.l.Ready(s, eventloop.Expired) })
}

// muchMore is a frame of which the sockets take but a part.
var muchMore = wsframetest.Frame(2, true, make([]byte, 2<<20), false)

// fillBacklog makes the tunnel buffer output for one side.
func (h *manualTunnel) fillBacklog(d *stream) {
	h.t.Helper()
	h.do(func() {
		h.l.forward(d, muchMore)
		if d.backlog == nil {
			h.t.Error("nothing is kept")
		}
	})
}

// finished tells whether the tunnel is at its end.
func (h *manualTunnel) finished() (yes bool) {
	h.t.Helper()
	h.do(func() { yes = h.l.finished })
	return yes
}

// expectBytes reads exactly these bytes from one side.
func (h *manualTunnel) expectBytes(from net.Conn, want ...[]byte) {
	h.t.Helper()
	all := slices.Concat(want...)
	got := make([]byte, len(all))
	from.SetReadDeadline(time.Now().Add(20 * time.Second))
	if n, err := io.ReadFull(from, got); err != nil || !bytes.Equal(got, all) {
		h.t.Fatalf("%d of %d bytes, the same: %v, %v", n, len(all), bytes.Equal(got[:n], all[:n]), err)
	}
}

// expectEOF reads EOF from one side.
func (h *manualTunnel) expectEOF(from net.Conn) {
	h.t.Helper()
	from.SetReadDeadline(time.Now().Add(20 * time.Second))
	if rest, err := io.ReadAll(from); len(rest) > 0 || err != nil {
		h.t.Fatalf("instead of the end: % .20x %v", rest, err)
	}
}

// expectEnd waits until the tunnel has ended, and for that reason.
func (h *manualTunnel) expectEnd(want CloseReason) {
	h.t.Helper()
	select {
	case why := <-h.ended:
		if why != want {
			h.t.Errorf("ended by %v, not by %v", why, want)
		}
	case <-time.After(20 * time.Second):
		h.t.Fatal("it does not end")
	}
	h.do(func() {
		if l := h.l; l.client.Open() || l.comet.Open() || l.up.backlog != nil || l.down.backlog != nil {
			h.t.Error("something is left of it")
		}
	})
}

// awaitReadable waits, in the loop, until just so much can be read from a side.
func (h *manualTunnel) awaitReadable(s *eventloop.Socket, n int) {
	deadline := time.Now().Add(10 * time.Second)
	for there := -1; there != n; {
		s.Control(func(fd uintptr) { there, _ = unix.IoctlGetInt(int(fd), unix.TIOCINQ) })
		if time.Now().After(deadline) {
			h.t.Errorf("%d bytes have come, not %d", there, n)
			return
		}
	}
}

func testTunnelTurnIsBounded(t *testing.T, k kind) {
	h := k.tunnelWithBuffers(t, long, 0)
	sent := wsframetest.Frame(2, true, make([]byte, 3*eventloop.Turn), false)
	h.do(func() { // meanwhile, more than a turn arrives from the comet
		h.comet.Write(sent)
		h.l.Ready(&h.l.comet, eventloop.Readable)
		h.l.Ready(&h.l.comet, eventloop.Readable) // which is no second turn
		if n := h.l.out; n == 0 || n > eventloop.Turn {
			t.Errorf("%d bytes in one turn, want at most %d", n, eventloop.Turn)
		}
	})
	h.expectBytes(h.client, sent)
}
