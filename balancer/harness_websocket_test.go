package balancer

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fasthttp/websocket"
	"github.com/halleycomet/halley/balancer/internal/tunnel"
	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/net/wsframe/wsframetest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// tunnelDriver selects what runs a test's tunnels.
type tunnelDriver string

const (
	inLoop       tunnelDriver = "loop"
	inGoroutines tunnelDriver = "goroutines"
	// followed is a loop with WebSockets on the Bayeux path, whose messages the balancer reads. Raw clients begin with
	// a disconnect, so that their WebSockets end like all others instead of moving.
	followed tunnelDriver = "followed"
)

// forEachDriver runs a test with every driver that this system has.
func forEachDriver(t *testing.T, test func(*testing.T, tunnelDriver)) {
	t.Helper()
	for _, way := range []tunnelDriver{inLoop, followed, inGoroutines} {
		if way != inGoroutines && runtime.GOOS != "linux" {
			continue
		}
		t.Run(string(way), func(t *testing.T) { test(t, way) })
	}
}

// run runs a test of goroutines in virtual time, and a test of an event loop on real sockets.
func (way tunnelDriver) run(t *testing.T, test func(*testing.T)) {
	t.Helper()
	if way == inGoroutines {
		testenv.Run(t, test)
		return
	}
	test(t)
}

// needRealTime marks a test that depends on a timeout, which an event loop can only wait for in real time.
func (way tunnelDriver) needRealTime(t *testing.T) {
	t.Helper()
	if way != inGoroutines {
		testenv.NeedRealTime(t)
	}
}

// startWithComets starts a balancer whose tunnels use this driver.
func (way tunnelDriver) startWithComets(t *testing.T, cfg Config, comets ...*fakeComet) *testBalancer {
	t.Helper()
	for _, c := range comets {
		cfg.Comets = append(cfg.Comets, "http://"+c.addr)
	}
	b, err := New(cfg, nil)
	if err != nil {
		t.Fatal(err)
	}
	if way == inGoroutines {
		b.loops = nil
	}
	r := startBalancer(t, b)
	r.way = way
	r.until("ready", b.Ready)
	return r
}

// currentDriver returns the driver of the balancer's only tunnel.
func (r *testBalancer) currentDriver() tunnelDriver {
	if r.tunnels.Len() == 1 && r.clients.len() == 0 {
		if r.way == followed {
			return followed
		}
		return inLoop
	}
	return inGoroutines
}

var upgrader = websocket.Upgrader{CheckOrigin: func(*http.Request) bool { return true }, EnableCompression: true, Subprotocols: []string{"chat"}}

// echoSocket is a comet that echoes WebSocket messages.
func echoSocket(w http.ResponseWriter, r *http.Request) {
	conn, err := upgrader.Upgrade(w, r, nil)
	if err != nil {
		return
	}
	defer conn.Close()
	for {
		kind, msg, err := conn.ReadMessage()
		if err != nil {
			return
		}
		if conn.WriteMessage(kind, msg) != nil {
			return
		}
	}
}

func echoes(conn *websocket.Conn, text string) error {
	if err := conn.WriteMessage(websocket.TextMessage, []byte(text)); err != nil {
		return err
	}
	_, got, err := conn.ReadMessage()
	if err == nil && string(got) != text {
		err = fmt.Errorf("got %q", got)
	}
	return err
}

// socketDialer opens WebSockets on the test's network.
func socketDialer(t *testing.T) *websocket.Dialer {
	return &websocket.Dialer{NetDialContext: testenv.Dialer(t)}
}

func (r *testBalancer) dial(path string, headers ...string) *websocket.Conn {
	r.t.Helper()
	h := http.Header{}
	for _, line := range headers {
		name, value, _ := strings.Cut(line, ": ")
		h.Add(name, value)
	}
	conn, _, err := socketDialer(r.t).Dial("ws://"+r.addr+path, h)
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { conn.Close() })
	return conn
}

// rawSocket upgrades by hand and gives the connection to the test.
func rawSocket(conns chan<- net.Conn) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		conn, _ := hijack(w)
		io.WriteString(conn, "HTTP/1.1 101 Odd Reason\r\nupgrade: websocket\r\nx-raw:  kept \r\nConnection: Upgrade\r\n\r\n")
		if r.URL.RawQuery == "leaves" {
			io.CopyN(io.Discard, conn, int64(len(disconnectFrame)))
		}
		conns <- conn
	}
}

var disconnectFrame = string(wsframetest.Frame(1, true, []byte(`[{"channel":"/meta/disconnect"}]`), true))

// rawDial upgrades by hand and returns the head of the answer.
func (r *testBalancer) rawDial(early string) (net.Conn, *bufio.Reader, string) {
	r.t.Helper()
	if r.way == followed {
		return r.rawUpgrade("/cometd?leaves", "", disconnectFrame+early)
	}
	return r.rawUpgrade("/socket", "", early)
}

// rawUpgrade has another path, and more headers.
func (r *testBalancer) rawUpgrade(path, headers, early string) (net.Conn, *bufio.Reader, string) {
	r.t.Helper()
	conn := testenv.Dial(r.t, r.addr)
	br, head := r.upgradeOver(conn, path, headers, early)
	return conn, br, head
}

// upgradeOver is rawUpgrade on an existing connection.
func (r *testBalancer) upgradeOver(conn net.Conn, path, headers, early string) (*bufio.Reader, string) {
	r.t.Helper()
	fmt.Fprintf(conn, "GET "+path+" HTTP/1.1\r\nHost: h\r\nConnection: keep-alive, upgrade\r\nUpgrade: WebSocket\r\n"+
		"Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n%s\r\n%s", headers, early)
	br := bufio.NewReader(conn)
	var head strings.Builder
	for !strings.HasSuffix(head.String(), "\r\n\r\n") {
		line, err := br.ReadString('\n')
		if err != nil {
			r.t.Fatalf("%v after %q", err, head.String())
		}
		head.WriteString(line)
	}
	return br, head.String()
}

// writeUntilBlocked writes frames until the other side stops reading.
func writeUntilBlocked(t *testing.T, wg *sync.WaitGroup, conn net.Conn) {
	wg.Go(func() {
		full := wsframetest.Frame(1, true, make([]byte, 60_000), false)
		for {
			if _, err := conn.Write(full); err != nil {
				return
			}
			letClockAdvance(t)
		}
	})
}

// expectSlowClientIsKept floods a tunnel from the comet's side, while its client reads a little at a time for three
// write timeouts. The tunnel stays open until the test ends.
//
// A busy machine can hold the client up for so long that the balancer is right to cut it off. Such an attempt did not
// test a client that keeps reading, so it is made again with a new tunnel.
func expectSlowClientIsKept(t *testing.T, writeTimeout time.Duration, open func() (client io.Reader, comet net.Conn)) {
	t.Helper()
	const attempts = 3
	for range attempts {
		client, comet := open()
		var flood sync.WaitGroup
		t.Cleanup(func() { comet.Close(); flood.Wait() })
		writeUntilBlocked(t, &flood, comet)
		longestPause, err := readSlowly(client, 3*writeTimeout)
		if err == nil {
			return
		}
		if longestPause < writeTimeout/2 {
			t.Fatalf("the client was cut off although it paused for at most %v: %v", longestPause, err)
		}
		t.Logf("the client was cut off after it was held up for %v", longestPause)
	}
	t.Fatalf("the client was held up and cut off in all %d attempts", attempts)
}

// readSlowly reads every 20 ms for a period, or until an error. It returns the longest time that one turn took.
func readSlowly(from io.Reader, period time.Duration) (longestPause time.Duration, err error) {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	buf := make([]byte, 64<<10)
	for began := time.Now(); err == nil && time.Since(began) < period; {
		turnBegan := time.Now()
		<-tick.C
		_, err = from.Read(buf)
		longestPause = max(longestPause, time.Since(turnBegan))
	}
	return longestPause, err
}

// closingTunnel is a tunnel to be closed gracefully, with both its ends.
type closingTunnel struct {
	*testBalancer
	client, comet net.Conn
	why           tunnel.CloseReason
}

// closeGracefully begins the graceful close.
func (l *closingTunnel) closeGracefully() {
	ctx, cancel := context.WithCancel(l.t.Context())
	cancel() // nobody waits for it
	l.tunnels.CloseGradually(ctx, l.why, 0, 0)
}

// expectBytes reads exactly these bytes from one side.
func (l *closingTunnel) expectBytes(from net.Conn, want []byte) {
	l.t.Helper()
	got := make([]byte, len(want))
	from.SetReadDeadline(time.Now().Add(10 * time.Second))
	if n, err := io.ReadFull(from, got); err != nil || !bytes.Equal(got, want) {
		l.t.Fatalf("%d of %d bytes, the same up to %d: %v", n, len(want), commonPrefixLen(got[:n], want), err)
	}
}

// expectClose reads the close frame of a client on the comet's side.
func (l *closingTunnel) expectClose() {
	l.t.Helper()
	l.comet.SetReadDeadline(time.Now().Add(10 * time.Second))
	got := make([]byte, 2)
	if _, err := io.ReadFull(l.comet, got); err != nil || got[0] != 0x88 || got[1] < 0x82 {
		l.t.Fatalf("no masked close frame: % x %v", got, err)
	}
	got = slices.Concat(got, make([]byte, 4+got[1]&0x7f))
	if _, err := io.ReadFull(l.comet, got[2:]); err != nil {
		l.t.Fatal(err)
	}
	if code := wsframe.Code(got[6]^got[2])<<8 | wsframe.Code(got[7]^got[3]); code != wsframe.GoingAway {
		l.t.Fatalf("the comet is told %d", code)
	}
}

// expectEOF checks that a side gets nothing more before EOF.
func (l *closingTunnel) expectEOF(from net.Conn) {
	l.t.Helper()
	from.SetReadDeadline(time.Now().Add(10 * time.Second))
	if rest, err := io.ReadAll(from); len(rest) > 0 || err != nil {
		l.t.Errorf("after the end: % x %v", rest, err)
	}
}

// closeCodes are what clients are told.
var closeCodes = map[tunnel.CloseReason]wsframe.Code{tunnel.Stopping: wsframe.GoingAway, tunnel.Draining: wsframe.Restart}

// answerTime is how long the comet, or the client, has.
const answerTime = time.Second
