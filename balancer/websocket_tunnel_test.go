package balancer

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/balancer/internal/eventloop"
	"github.com/halleycomet/halley/balancer/internal/tunnel"
	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/net/wsframe/wsframetest"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/sticky"
)

func TestTunnel(t *testing.T) {
	t.Parallel()
	forEachDriver(t, testTunnel)
}

func testTunnel(t *testing.T, way tunnelDriver) {
	way.run(t, func(t *testing.T) {
		a := newFakeComet(t, "a", echoSocket)
		b := way.startWithComets(t, quickConfig(), a)
		for i, compress := range []bool{false, true} {
			dialer := websocket.Dialer{NetDialContext: testenv.Dialer(t), EnableCompression: compress, Subprotocols: []string{"chat"}}
			conn, resp, err := dialer.Dial("ws://"+b.addr+"/other/path?x=1", nil)
			if err != nil {
				t.Fatal(err)
			}
			if conn.Subprotocol() != "chat" {
				t.Errorf("subprotocol %q", conn.Subprotocol())
			}
			if ext := resp.Header.Get("Sec-WebSocket-Extensions"); (ext != "") != compress {
				t.Errorf("extensions %q", ext)
			}
			big := make([]byte, 3<<20)
			rand.Read(big)
			for _, text := range []string{"hello", "", strings.Repeat("x", 60_000), string(big)} {
				if err := conn.WriteMessage(websocket.BinaryMessage, []byte(text)); err != nil {
					t.Fatal(err)
				}
				if _, got, err := conn.ReadMessage(); err != nil || string(got) != text {
					t.Fatalf("%d bytes: %v", len(text), err)
				}
			}
			// A message in fragments.
			w, err := conn.NextWriter(websocket.TextMessage)
			if err != nil {
				t.Fatal(err)
			}
			for range 10 {
				io.WriteString(w, strings.Repeat("frag", 3000))
			}
			w.Close()
			if _, got, err := conn.ReadMessage(); err != nil || len(got) != 120_000 {
				t.Fatalf("%d bytes, %v", len(got), err)
			}
			if got := b.currentDriver(); got != way {
				t.Errorf("carried by %s", got)
			}
			b.until("five messages each way are counted", func() bool { return b.scrape("tunnel_messages_total") == float64(10*(i+1)) })
			if b.tunnels.Len() != 1 || resourcesOf(b.comet(a)).tunnels.Len() != 1 || metricValue(t, b.metrics.tunnels) != 1 {
				t.Error("the tunnel is not known")
			}
			conn.Close()
			b.until("the tunnel has ended", func() bool {
				return b.tunnels.Len() == 0 && resourcesOf(b.comet(a)).tunnels.Len() == 0 && b.clients.len() == 0 && metricValue(t, b.metrics.tunnels) == 0
			})
			b.until("its connection too", func() bool { return resourcesOf(b.comet(a)).pool.NumConns() == 0 && b.comet(a).Load.Busy.Load() == 0 })
		}
	})
}

// Messages that pass in one piece are counted one by one, for their comet.
func TestMessagesOfOnePiece(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		a, c := newFakeComet(t, "a", echoSocket), newFakeComet(t, "c", echoSocket)
		b := startWithComets(t, quickConfig(), a, c)
		resourcesOf(b.comet(a)).counts.tunnelMessages.Add(3)
		resourcesOf(b.comet(a)).counts.tunnelMessages.Add(2)
		resourcesOf(b.comet(c)).counts.tunnelMessages.Add(1)
		if n := b.scrape("tunnel_messages_total", "comet="+b.comet(a).Name); n != 5 {
			t.Errorf("%v messages", n)
		}
	})
}

// The 101 is passed on as it was written, and so is what came early on either side.
func TestTunnelIsRaw(t *testing.T) {
	t.Parallel()
	forEachDriver(t, testTunnelIsRaw)
}

func testTunnelIsRaw(t *testing.T, way tunnelDriver) {
	way.run(t, func(t *testing.T) {
		comets := make(chan net.Conn, 1)
		a := newFakeComet(t, "a", rawSocket(comets))
		cfg := quickConfig()
		cfg.Keys.Cookie = false // which is all that is ever added
		b := way.startWithComets(t, cfg, a)
		client, br, head := b.rawDial("early bytes")
		comet := <-comets
		defer comet.Close()
		if head != "HTTP/1.1 101 Odd Reason\r\nupgrade: websocket\r\nx-raw:  kept \r\nConnection: Upgrade\r\n\r\n" {
			t.Errorf("head %q", head)
		}
		buf := make([]byte, 11)
		if _, err := io.ReadFull(comet, buf); err != nil || string(buf) != "early bytes" {
			t.Errorf("%q %v", buf, err)
		}
		// The client's end is seen by the comet, and what the comet still says arrives.
		client.(testenv.Conn).CloseWrite()
		if n, err := comet.Read(buf); !errors.Is(err, io.EOF) {
			t.Errorf("%d %v", n, err)
		}
		last := wsframetest.Frame(8, true, nil, false)
		comet.Write(last)
		comet.Close()
		if rest, err := io.ReadAll(br); err != nil || !bytes.Equal(rest, last) {
			t.Errorf("% x %v", rest, err)
		}
		b.until("the tunnel has ended", func() bool { return b.tunnels.Len() == 0 })
	})
}

// When its comet ends, a client gets a close frame if the stream is at a frame boundary.
func TestTunnelEnds(t *testing.T) {
	t.Parallel()
	forEachDriver(t, testTunnelEnds)
}

func testTunnelEnds(t *testing.T, way tunnelDriver) {
	t.Parallel()
	whole := wsframetest.Frame(1, true, []byte("whole"), false)
	half := wsframetest.Frame(1, true, bytes.Repeat([]byte("x"), 60_000), false)[:30_000]
	fragment := wsframetest.Frame(1, false, []byte("begun"), false)
	bye := wsframetest.Frame(8, true, []byte{3, 233}, false)
	end := func(code wsframe.Code) []byte { return wsframe.CloseFrame(code) }
	for _, tc := range []struct {
		name string
		sent []byte
		ends func(b *testBalancer, a *fakeComet, comet net.Conn)
		want []byte
	}{
		{"killed between frames", whole, func(_ *testBalancer, _ *fakeComet, c net.Conn) { c.Close() }, end(wsframe.Restart)},
		{"reset between frames", whole, func(_ *testBalancer, _ *fakeComet, c net.Conn) { resetConn(c) }, end(wsframe.Restart)},
		{"before any frame", nil, func(_ *testBalancer, _ *fakeComet, c net.Conn) { c.Close() }, end(wsframe.Restart)},
		{"between fragments", fragment, func(_ *testBalancer, _ *fakeComet, c net.Conn) { c.Close() }, end(wsframe.Restart)},
		{"in mid-frame", half, func(_ *testBalancer, _ *fakeComet, c net.Conn) { c.Close() }, nil},
		{"after its goodbye", bye, func(_ *testBalancer, _ *fakeComet, c net.Conn) { c.Close() }, nil},
		{"down, silent", whole, func(b *testBalancer, a *fakeComet, _ net.Conn) { b.giveUp(a) }, end(wsframe.Restart)},
		{"down, silent in mid-frame", half, func(b *testBalancer, a *fakeComet, _ net.Conn) { b.giveUp(a) }, nil},
		{"the balancer stops", whole, func(b *testBalancer, _ *fakeComet, _ net.Conn) { go b.stop() }, end(wsframe.GoingAway)},
		{"the balancer stops in mid-frame", half, func(b *testBalancer, _ *fakeComet, _ net.Conn) { go b.stop() }, nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if strings.Contains(tc.name, "stops") || strings.Contains(tc.name, "silent") {
				way.needRealTime(t)
			}
			t.Parallel()
			way.run(t, func(t *testing.T) {
				comets := make(chan net.Conn, 1)
				a := newFakeComet(t, "a", rawSocket(comets))
				b := way.startWithComets(t, quickConfig(), a)
				client, br, _ := b.rawDial("")
				comet := <-comets
				defer comet.Close()
				comet.Write(tc.sent)
				got := make([]byte, len(tc.sent))
				if _, err := io.ReadFull(br, got); err != nil || !bytes.Equal(got, tc.sent) {
					t.Fatalf("what was sent did not come: %v", err)
				}
				tc.ends(b, a, comet)
				client.SetReadDeadline(time.Now().Add(10 * time.Second))
				rest, err := io.ReadAll(br)
				if err != nil || !bytes.Equal(rest, tc.want) {
					t.Errorf("end % x %v, want % x", rest, err, tc.want)
				}
				client.Close()
				b.until("the tunnel has ended", func() bool { return b.tunnels.Len() == 0 && b.clients.len() == 0 })
				b.stop()
			})
		})
	}
}

// A client that does not read blocks only its own tunnel, which can still be closed.
func TestTunnelOfFrozenClient(t *testing.T) {
	t.Parallel()
	forEachDriver(t, testTunnelOfFrozenClient)
}

func testTunnelOfFrozenClient(t *testing.T, way tunnelDriver) {
	way.needRealTime(t)
	t.Parallel()
	way.run(t, func(t *testing.T) {
		comets := make(chan net.Conn, 1)
		a := newFakeComet(t, "a", rawSocket(comets))
		b := way.startWithComets(t, quickConfig(), a)
		b.rawDial("")
		comet := <-comets
		var wg sync.WaitGroup
		wg.Go(func() {
			full := wsframetest.Frame(1, true, make([]byte, 60_000), false)
			for {
				if _, err := comet.Write(full); err != nil {
					return
				}
			}
		})
		b.until("nothing moves", func() bool {
			comet.SetWriteDeadline(time.Now().Add(300 * time.Millisecond))
			wg.Wait()
			return true
		})
		b.giveUp(a)
		b.until("the tunnel has ended", func() bool { return b.tunnels.Len() == 0 && b.clients.len() == 0 })
		comet.Close()
	})
}

// A tunnel closes by itself when one side stops reading.
func TestTunnelIsStuck(t *testing.T) {
	t.Parallel()
	forEachDriver(t, testTunnelIsStuck)
}

func testTunnelIsStuck(t *testing.T, way tunnelDriver) {
	way.needRealTime(t)
	t.Parallel()
	for _, stuck := range []tunnel.CloseReason{tunnel.ClientStuck, tunnel.CometStuck} {
		t.Run(stuck.String(), func(t *testing.T) {
			way.run(t, func(t *testing.T) {
				comets := make(chan net.Conn, 1)
				a := newFakeComet(t, "a", rawSocket(comets))
				cfg := quickConfig()
				cfg.Limits.WriteTimeout = 200 * time.Millisecond
				b := way.startWithComets(t, cfg, a)
				client, br, _ := b.rawDial("")
				comet := <-comets
				defer comet.Close()
				var wg sync.WaitGroup
				defer wg.Wait()
				if stuck == tunnel.ClientStuck {
					writeUntilBlocked(t, &wg, comet)
				} else {
					writeUntilBlocked(t, &wg, client)
					if rest, err := io.ReadAll(br); err != nil || !bytes.Equal(rest, wsframe.CloseFrame(wsframe.Restart)) {
						t.Errorf("the client is told % x %v", rest, err)
					}
				}
				b.until("the tunnel has ended", func() bool { return b.tunnels.Len() == 0 && b.clients.len() == 0 })
				if got := metricValue(t, b.metrics.closedTunnels.WithLabelValues(stuck.String())); got != 1 {
					t.Errorf("counted %v times", got)
				}
				// What a stuck client has not taken is dropped, instead of being kept by the kernel.
				client.SetReadDeadline(time.Now().Add(10 * time.Second))
				if _, err := io.Copy(io.Discard, client); stuck == tunnel.ClientStuck && !errors.Is(err, syscall.ECONNRESET) {
					t.Errorf("the client is told %v", err)
				}
			})
		})
	}
}

// A client that takes a little now and then keeps its tunnel, however long it needs
// for one write.
func TestTunnelOfSlowClient(t *testing.T) {
	t.Parallel()
	plainOnly(t, "the tunnel takes what it can; TestSlowTunnelOverTLS has a client of its own")
	forEachDriver(t, testTunnelOfSlowClient)
}

func testTunnelOfSlowClient(t *testing.T, way tunnelDriver) {
	way.needRealTime(t)
	t.Parallel()
	way.run(t, func(t *testing.T) {
		comets := make(chan net.Conn, 1)
		a := newFakeComet(t, "a", rawSocket(comets))
		cfg := quickConfig()
		cfg.Limits.WriteTimeout = 800 * time.Millisecond
		b := way.startWithComets(t, cfg, a)
		expectSlowClientIsKept(t, cfg.Limits.WriteTimeout, func() (io.Reader, net.Conn) {
			client, br, _ := b.rawDial("")
			if tcp, ok := client.(*net.TCPConn); ok {
				tcp.SetReadBuffer(16 << 10)
			}
			return br, <-comets
		})
		if b.tunnels.Len() != 1 {
			t.Error("the tunnel has ended")
		}
	})
}

// A comet may send interim answers before its 101, and use bare LFs.
func TestUpgradeAnswersInOtherWords(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		for _, answer := range []string{
			"HTTP/1.1 101 X\nUpgrade: websocket\n\n",
			"HTTP/1.1 101\r\nUpgrade: websocket\r\n\r\n",
			"HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\nHTTP/1.1 101 X\r\nUpgrade: websocket\r\n\r\n",
		} {
			a := newFakeComet(t, "a", func(w http.ResponseWriter, _ *http.Request) {
				conn, _ := hijack(w)
				io.WriteString(conn, answer+"frames")
				conn.Close()
			})
			b := startWithComets(t, quickConfig(), a)
			client, br, head := b.rawUpgrade("/cometd", "User-Agent: test\r\n", "") // so that a cookie is added
			rest, err := io.ReadAll(br)
			if want := "HTTP/1.1 101"; !strings.HasPrefix(head, want) || !strings.Contains(head, "Upgrade: websocket") || !strings.HasPrefix(string(rest), "frames") {
				t.Errorf("%q: the client gets %q, %q, %v", answer, head, rest, err)
			}
			client.Close()
		}
	})
}

// Any answer but 101 is relayed normally.
func TestUpgradeRefusedByComet(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) { http.Error(w, "not here", http.StatusForbidden) })
		b := startWithComets(t, quickConfig(), a)
		_, resp, err := socketDialer(t).Dial("ws://"+b.addr+"/cometd", nil)
		if !errors.Is(err, websocket.ErrBadHandshake) || resp.StatusCode != http.StatusForbidden {
			t.Errorf("%v %+v", err, resp)
		}
	})
}

// An upgrade whose comet refuses connections goes to another.
func TestUpgradeGoesElsewhere(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		a, c := newFakeComet(t, "a", echoSocket), newFakeComet(t, "c", echoSocket)
		cfg := quickConfig()
		cfg.CheckInterval = time.Hour
		b := startWithComets(t, cfg, a, c)
		cookie := "Cookie: BAYEUX_BROWSER=" + sticky.NewCookie(b.comet(a).NameTag)
		a.kill()
		if err := echoes(b.dial("/cometd", cookie), "hello"); err != nil || c.requests() != 1 {
			t.Errorf("%v, %d upgrades", err, c.requests())
		}
	})
}

// oneLoop is a balancer with all its tunnels in one loop.
func oneLoop(t *testing.T, cfg Config, comets ...*fakeComet) *testBalancer {
	t.Helper()
	testenv.NeedLinux(t, testenv.Epoll)
	for _, c := range comets {
		cfg.Comets = append(cfg.Comets, "http://"+c.addr)
	}
	b, err := New(cfg, nil)
	if err != nil {
		t.Fatal(err)
	}
	b.loops = eventloop.New(1)
	r := startBalancer(t, b)
	r.until("ready", b.Ready)
	return r
}

// A saturated tunnel does not starve the others in its loop.
//
// Serial: its flood takes all processors.
func TestTunnelsTakeTurns(t *testing.T) {
	testenv.NeedRealTime(t)
	testTunnelsTakeTurns(t)
}

// testTunnelsTakeTurns returns how long the slowest echo took.
func testTunnelsTakeTurns(t *testing.T) (slowest time.Duration) {
	comets := make(chan net.Conn, 1)
	a := newFakeComet(t, "a", nil)
	a.serve(func(w http.ResponseWriter, r *http.Request) {
		if a.requests() == 1 {
			echoSocket(w, r)
			return
		}
		rawSocket(comets)(w, r)
	})
	b := oneLoop(t, quickConfig(), a)
	quiet := b.dial("/cometd")
	flood, _, _ := b.rawDial("")
	comet := <-comets
	var wg sync.WaitGroup
	defer wg.Wait()
	defer flood.Close()
	defer comet.Close()
	const much = 10 << 20
	var passed atomic.Int64
	writeUntilBlocked(t, &wg, comet)
	wg.Go(func() {
		for err := error(nil); err == nil; {
			var n int64
			n, err = io.CopyN(io.Discard, flood, 1<<20)
			passed.Add(n)
		}
	})
	began := time.Now()
	for i := 0; i < 200 || time.Since(began) < 500*time.Millisecond || passed.Load() < much; i++ {
		if passed.Load() < much && time.Since(began) > 20*time.Second {
			t.Fatalf("the other passed %d bytes only", passed.Load())
		}
		at := time.Now()
		if err := echoes(quiet, "hello"); err != nil {
			t.Fatal(err)
		}
		slowest = max(slowest, time.Since(at))
	}
	return slowest
}

// An idle tunnel has two descriptors and no goroutine.
func TestIdleTunnelCosts(t *testing.T) {
	testenv.NeedLinux(t, testenv.Epoll)
	comets := make(chan net.Conn, 1)
	b := oneLoop(t, quickConfig(), newFakeComet(t, "a", rawSocket(comets)))
	files := func() int {
		names, err := os.ReadDir("/proc/self/fd")
		if err != nil {
			t.Fatal(err)
		}
		return len(names)
	}
	open := func() {
		b.upgradeOver(b.dialDirect(), "/cometd", "", "")
		conn := <-comets
		t.Cleanup(func() { conn.Close() })
	}
	open() // one-time allocations are done
	const n = 50
	filesBefore, goroutinesBefore := files(), runtime.NumGoroutine()
	for range n {
		open()
	}
	// Of each tunnel this process has both other ends too, and the HTTP server of the
	// comet has let go of its connection.
	b.until("no more descriptors than that are there", func() bool { return files()-filesBefore <= 4*n })
	b.until("and no more goroutines", func() bool { return runtime.NumGoroutine()-goroutinesBefore < n/2 })
	if b.tunnels.Len() != n+1 {
		t.Errorf("%d tunnels", b.tunnels.Len())
	}
}

// smallWrites keeps TLS records small, since their reader holds a buffer as large as the largest.
type smallWrites struct{ net.Conn }

func (c smallWrites) Write(p []byte) (written int, err error) {
	for written < len(p) && err == nil {
		var n int
		n, err = c.Conn.Write(p[written:min(written+512, len(p))])
		written += n
	}
	return written, err
}

// An idle tunnel keeps nothing of the request by which it began.
func TestIdleTunnelKeepsNoRequest(t *testing.T) {
	testenv.NeedFiles(t)
	comets := make(chan net.Conn, 1)
	b := oneLoop(t, quickConfig(), newFakeComet(t, "a", rawSocket(comets)))
	const size = 12 << 10
	open := func() {
		b.upgradeOver(smallWrites{b.dialDirect()}, "/socket", "X-Pad: "+strings.Repeat("x", size)+"\r\n", "")
		conn := <-comets
		t.Cleanup(func() { conn.Close() })
	}
	heap := func() uint64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // pools are emptied by the second collection
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	const n = 100
	for range 10 {
		open()
	}
	before := heap()
	for range n {
		open()
	}
	most := uint64(size / 2)
	if everythingOverTLS {
		most = size // leaves room for the state of TLS, but not for a request beside it
	}
	b.until("the requests are let go", func() bool { return heap() < before+n*most })
	t.Logf("%d bytes a tunnel", (int64(heap())-int64(before))/n)
}
