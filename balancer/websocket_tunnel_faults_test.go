package balancer

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/balancer/internal/tunnel"
	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// randomFrames is n frames of random lengths and contents.
func randomFrames(rnd *rand.Rand, n int) []byte {
	var out []byte
	for range n {
		size := rnd.IntN(125)
		switch rnd.IntN(8) {
		case 0:
			size = rnd.IntN(1 << 16)
		case 1:
			size = rnd.IntN(1 << 18)
		}
		out = append(out, 0x82)
		switch {
		case size < 126:
			out = append(out, byte(size))
		case size < 1<<16:
			out = binary.BigEndian.AppendUint16(append(out, 126), uint16(size))
		default:
			out = binary.BigEndian.AppendUint64(append(out, 127), uint64(size))
		}
		from := len(out)
		out = append(out, make([]byte, size)...)
		for i := from; i+8 <= len(out); i += 8 {
			binary.LittleEndian.PutUint64(out[i:], rnd.Uint64())
		}
	}
	return out
}

// writeInPieces writes p in pieces, and tells how much of it was taken.
func writeInPieces(rnd *rand.Rand, conn net.Conn, p []byte) (sent int, err error) {
	for sent < len(p) && err == nil {
		n := 1 + rnd.IntN(1<<rnd.IntN(18))
		n, err = conn.Write(p[sent:min(len(p), sent+n)])
		sent += n
	}
	return sent, err
}

// readsSlowly reads to the end, in pieces.
func readsSlowly(rnd *rand.Rand, from io.Reader) (all []byte, err error) {
	buf := make([]byte, 64<<10)
	for {
		if rnd.IntN(20) == 0 {
			time.Sleep(time.Duration(rnd.IntN(3)) * time.Millisecond) // it has other things to do
		}
		n, err := from.Read(buf[:1+rnd.IntN(1<<rnd.IntN(17))])
		all = append(all, buf[:n]...)
		if err != nil {
			return all, err
		}
	}
}

// ends are how a tunnel of TestTunnelsUnderFaults ends.
const (
	cometDone  = iota // the comet closes when it has said all
	cometCut          // likewise, somewhere in between
	clientDone        // the client closes its sending half when it has said all
	clientCut         // the client is reset
	drained           // the balancer closes it
	tunnelFaults
)

// Bytes flow both ways, fragmented and read slowly, and the tunnel ends at a random moment. Each side gets a prefix of
// what was sent, or all of it after a clean close. A close frame comes only between frames.
//
// Serial: its clients take all processors.
func TestTunnelsUnderFaults(t *testing.T) {
	testenv.NeedRealTime(t)
	forEachDriver(t, testTunnelsUnderFaults)
}

func testTunnelsUnderFaults(t *testing.T, way tunnelDriver) {
	way.run(t, func(t *testing.T) {
		for round := range tunnelFaults {
			comets := make(chan net.Conn, 1)
			a := newFakeComet(t, "a", rawSocket(comets))
			b := way.startWithComets(t, quickConfig(), a)
			var wg sync.WaitGroup
			for i := range testenv.Clients(testenv.Rounds(2, 16)) {
				rnd := rand.New(rand.NewPCG(uint64(round), uint64(i)))
				down, up := randomFrames(rnd, 20), randomFrames(rnd, 20)
				client, br, _ := b.rawDial("")
				comet := <-comets
				client.SetDeadline(time.Now().Add(60 * time.Second))
				comet.SetDeadline(time.Now().Add(60 * time.Second))
				var said, asked int
				var got, heard []byte
				var sides sync.WaitGroup
				seeds := []uint64{rnd.Uint64(), rnd.Uint64(), rnd.Uint64(), rnd.Uint64()}
				of := func(n int) *rand.Rand { return rand.New(rand.NewPCG(seeds[n], 1)) }
				cut := len(down)
				if round == cometCut {
					cut = rnd.IntN(len(down))
				}
				upCut := len(up)
				if round == clientCut {
					upCut = rnd.IntN(len(up))
				}
				sides.Go(func() {
					said, _ = writeInPieces(of(0), comet, down[:cut])
					if round == cometDone || round == cometCut {
						tunnel.CloseWrite(comet)
					}
				})
				sides.Go(func() {
					asked, _ = writeInPieces(of(1), client, up[:upCut])
					switch round {
					case clientDone:
						tunnel.CloseWrite(client)
					case clientCut:
						resetConn(client)
					}
				})
				sides.Go(func() {
					got, _ = readsSlowly(of(2), br)
					if round != clientDone {
						tunnel.CloseWrite(client)
					}
				})
				sides.Go(func() {
					heard, _ = readsSlowly(of(3), comet)
					comet.Close()
				})
				wg.Go(func() {
					sides.Wait()
					client.Close()
					checkTunnel(t, round, down[:said], got)
					if !bytes.HasPrefix(up[:asked], heard) {
						t.Errorf("%d: the comet heard something else from byte %d on", round, commonPrefixLen(up, heard))
					}
					if round == clientDone && len(heard) < len(up) {
						t.Errorf("the comet heard %d bytes of %d", len(heard), len(up))
					}
				})
			}
			if round == drained {
				b.tunnels.CloseAll(tunnel.Draining)
			}
			wg.Wait()
			b.until("no tunnel is left", func() bool { return b.tunnels.Len() == 0 })
			if n := resourcesOf(b.comet(a)).permits.Conns(); n != 0 {
				t.Errorf("%d connections are in use", n)
			}
			b.stop()
		}
	})
}

// checkTunnel compares what the comet said with what the client got.
func checkTunnel(t *testing.T, round int, said, got []byte) {
	n := commonPrefixLen(said, got)
	rest := got[n:]
	var f wsframe.Follower
	f.Feed(got[:n])
	switch {
	case len(rest) > 0 && (!bytes.Equal(rest, wsframe.CloseFrame(wsframe.Code(binary.BigEndian.Uint16(append(rest, 0, 0, 0, 0)[2:])))) || !f.AtFrameBoundary()):
		t.Errorf("%d: behind %d bytes of %d the client got %.20q, between frames: %v", round, n, len(said), rest, f.AtFrameBoundary())
	case (round == cometDone || round == cometCut) && n < len(said):
		t.Errorf("%d: the client got %d bytes of %d", round, n, len(said))
	}
}

// dyingConn is the connection of a comet that is killed after a number of bytes.
type dyingConn struct {
	net.Conn
	kill func()

	mu    sync.Mutex
	left  int // bytes until it dies; -1 lives on
	wrote bytes.Buffer
}

func (d *dyingConn) Write(p []byte) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	out := p
	if d.left >= 0 && len(p) >= d.left {
		out = p[:d.left]
	}
	n, err := d.Conn.Write(out)
	d.wrote.Write(out[:n])
	if d.left >= 0 {
		d.left -= n
		if d.left == 0 {
			d.kill()
			return n, net.ErrClosed
		}
	}
	return n, err
}

// dieAfter has it die after n more bytes.
func (d *dyingConn) dieAfter(n int) {
	d.mu.Lock()
	d.left = n
	d.mu.Unlock()
}

// hijackOf gives a handler a connection of the test's.
type hijackOf struct {
	http.ResponseWriter
	wrap func(net.Conn) net.Conn
}

func (h hijackOf) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, rw, err := h.ResponseWriter.(http.Hijacker).Hijack()
	return h.wrap(conn), rw, err
}

// recordingConn is the connection of a client that notes what it reads.
type recordingConn struct {
	net.Conn
	mu  sync.Mutex
	all bytes.Buffer
}

func (h *recordingConn) Read(p []byte) (int, error) {
	n, err := h.Conn.Read(p)
	h.mu.Lock()
	h.all.Write(p[:n])
	h.mu.Unlock()
	return n, err
}

// A real client and a real comet negotiate compression through the balancer, and the
// comet is killed at some place of a message of 60 KB. The client gets what the comet
// wrote, byte for byte, and after that a close frame if one may stand there, else the
// end of the stream.
func TestCometKilledAtAnyPlace(t *testing.T) {
	t.Parallel()
	forEachDriver(t, testCometKilledAtAnyPlace)
}

func testCometKilledAtAnyPlace(t *testing.T, way tunnelDriver) {
	message := noise(60_000)
	long := noise(200_000) // deflate keeps the beginning to itself
	for _, tc := range []struct {
		name string
		// says is what the comet says before it is killed, which is when it has said
		// all, or so many bytes after dies was called.
		says func(c *websocket.Conn, dies func(after int))
		bye  bool // the client gets 1012
	}{
		{"between messages", func(c *websocket.Conn, dies func(int)) {
			c.WriteMessage(websocket.TextMessage, message)
		}, true},
		{"in the payload", func(c *websocket.Conn, dies func(int)) {
			dies(30_000)
			c.WriteMessage(websocket.TextMessage, message)
		}, false},
		{"in the payload of the second", func(c *websocket.Conn, dies func(int)) {
			c.WriteMessage(websocket.TextMessage, message)
			dies(4000)
			c.WriteMessage(websocket.TextMessage, message)
		}, false},
		{"after the first byte of the header", func(c *websocket.Conn, dies func(int)) {
			c.WriteMessage(websocket.TextMessage, []byte("whole"))
			dies(1)
			c.WriteMessage(websocket.TextMessage, message)
		}, false},
		{"within the length", func(c *websocket.Conn, dies func(int)) {
			dies(3)
			c.WriteMessage(websocket.TextMessage, message)
		}, false},
		{"before the last byte of a fragment", func(c *websocket.Conn, dies func(int)) {
			w, _ := c.NextWriter(websocket.TextMessage)
			dies(4096 + 4 - 1) // a fragment is as long as the comet's buffer, with its header before it
			w.Write(long)
		}, false},
		{"between fragments, after a ping", func(c *websocket.Conn, dies func(int)) {
			w, _ := c.NextWriter(websocket.TextMessage)
			w.Write(long) // some whole fragments leave, the message is not over
			c.WriteControl(websocket.PingMessage, []byte("between fragments"), time.Time{})
		}, true},
		{"after its own close frame", func(c *websocket.Conn, dies func(int)) {
			c.WriteMessage(websocket.TextMessage, message)
			c.WriteControl(websocket.CloseMessage, websocket.FormatCloseMessage(1000, "done"), time.Time{})
		}, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			way.run(t, func(t *testing.T) {
				var conn atomic.Pointer[dyingConn]
				var a *fakeComet
				killed := make(chan struct{})
				fragments := websocket.Upgrader{EnableCompression: true, WriteBufferSize: 4096 + 14, CheckOrigin: func(*http.Request) bool { return true }}
				a = newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
					wrap := func(c net.Conn) net.Conn {
						d := &dyingConn{Conn: c, left: -1, kill: sync.OnceFunc(func() { go func() { a.kill(); close(killed) }() })}
						conn.Store(d)
						return d
					}
					c, err := fragments.Upgrade(hijackOf{w, wrap}, r, nil)
					if err != nil {
						t.Error(err)
						return
					}
					d := conn.Load()
					d.mu.Lock()
					d.wrote.Reset() // the 101
					d.mu.Unlock()
					c.ReadMessage() // the disconnect
					tc.says(c, d.dieAfter)
					d.kill()
					<-killed
				})
				cfg := quickConfig()
				cfg.CheckInterval = time.Hour // a check that finds the comet dead cuts off what is still on its way
				b := way.startWithComets(t, cfg, a)
				var line *recordingConn
				dialer := websocket.Dialer{EnableCompression: true, NetDial: func(network, addr string) (net.Conn, error) {
					c, err := testenv.Dialer(t)(t.Context(), network, addr)
					line = &recordingConn{Conn: c}
					return line, err
				}}
				path := "/socket"
				if way == followed {
					path = "/cometd"
				}
				c, resp, err := dialer.Dial("ws://"+b.addr+path, nil)
				if err != nil {
					t.Fatal(err)
				}
				defer c.Close()
				if resp.Header.Get("Sec-WebSocket-Extensions") == "" {
					t.Fatal("no compression was negotiated")
				}
				err = c.WriteMessage(websocket.TextMessage, []byte(`[{"channel":"/meta/disconnect"}]`))
				for err == nil {
					_, _, err = c.ReadMessage()
				}
				d := conn.Load()
				line.mu.Lock()
				_, got, _ := bytes.Cut(line.all.Bytes(), []byte("\r\n\r\n"))
				d.mu.Lock()
				want := bytes.Clone(d.wrote.Bytes())
				d.mu.Unlock()
				if tc.bye {
					want = append(want, wsframe.CloseFrame(wsframe.Restart)...)
				}
				if !bytes.Equal(got, want) {
					t.Errorf("the client got %d bytes, and was to get %d, the close frame included; the same up to %d", len(got), len(want), commonPrefixLen(got, want))
				}
				line.mu.Unlock()
				var end *websocket.CloseError
				if told := errors.As(err, &end) && end.Code == int(wsframe.Restart); told != tc.bye {
					t.Errorf("the client ends with %v", err)
				}
				c.Close()
				b.until("the tunnel has ended", func() bool { return b.tunnels.Len() == 0 })
			})
		})
	}
}
