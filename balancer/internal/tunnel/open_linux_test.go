package tunnel

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/eventloop"
	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/net/wsframe/wsframetest"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

// opened is a tunnel that is about to start, with both its ends.
type opened struct {
	*Opening
	client, comet peer // their own ends
	released      int  // how often the connection to the comet was given up
	ended         chan CloseReason
}

func (k kind) openTunnel(t *testing.T) *opened {
	t.Helper()
	o := &opened{ended: make(chan CloseReason, 1)}
	client, outer := testenv.TCPPair(t)
	comet, inner := testenv.TCPPair(t)
	theirs, ours := k.connect(t, outer, client)
	sec, _ := ours.(*eventloop.TLS)
	o.client, o.comet = theirs, inner
	o.Opening = Open(Sides{
		Client: ours, ClientTLS: sec, Comet: comet, ClientSocket: client, CometSocket: comet,
		Release:   func() { o.released++ },
		OnAdopted: func() func() { t.Error("a loop has taken it"); return func() {} },
	}, time.Second, &owner{ended: o.ended})
	return o
}

// expectBytes reads exactly these bytes on the client's side.
func (o *opened) expectBytes(t *testing.T, want ...[]byte) {
	t.Helper()
	all := slices.Concat(want...)
	got := make([]byte, len(all))
	o.client.SetReadDeadline(time.Now().Add(10 * time.Second))
	if _, err := io.ReadFull(o.client, got); err != nil || !bytes.Equal(got, all) {
		t.Errorf("% x %v", got, err)
	}
}

// expectEnd waits for the end.
func (o *opened) expectEnd(t *testing.T, want CloseReason) {
	t.Helper()
	if why := <-o.ended; why != want || o.released != 1 {
		t.Errorf("ended by %v, the connection to the comet was given up %d times", why, o.released)
	}
}

// Goroutines drive the tunnel if no loop can.
func TestTunnelWithoutLoop(t *testing.T) { everyKind(t, testTunnelWithoutLoop) }

func testTunnelWithoutLoop(t *testing.T, k kind) {
	for _, loop := range []*eventloop.Loop{eventloop.New(1).Next(), nil} { // which nobody runs
		o := k.openTunnel(t)
		o.Start(loop, Preamble{Answer: []byte("answer")})
		if _, ok := o.driver.(*goroutineDriver); !ok {
			t.Error("the goroutines do not have it")
		}
		frame := wsframetest.Frame(1, true, []byte("frame"), false)
		o.comet.Write(frame)
		o.comet.Close()
		o.expectBytes(t, []byte("answer"), frame, wsframe.CloseFrame(wsframe.Restart))
		o.client.Close()
		o.expectEnd(t, None)
	}
}

// If a loop adopts only one socket, it releases it again, and the goroutines honour any pending close.
func TestTunnelOfWhichALoopTakesHalf(t *testing.T) { everyKind(t, testTunnelOfWhichALoopTakesHalf) }

func testTunnelOfWhichALoopTakesHalf(t *testing.T, k kind) {
	testenv.NeedRealTime(t)
	for _, end := range []func(*Tunnel){
		func(t *Tunnel) { t.CloseNow(Stopping) },
		func(t *Tunnel) { t.CloseGracefully(Stopping) },
	} {
		loops := startLoops(t)
		o := k.openTunnel(t)
		closed, _ := testenv.TCPPair(t)
		closed.Close()
		o.sides.ClientSocket = closed
		end(o.Tunnel)
		o.Start(loops.Next(), Preamble{Answer: []byte("answer")})
		o.expectBytes(t, []byte("answer"), wsframe.CloseFrame(wsframe.GoingAway))
		o.client.Close()
		o.comet.Close()
		o.expectEnd(t, Stopping)
	}
}

// The goroutines go on with the comet's TLS after a loop has given its socket back.
func TestTunnelKeepsTheTLSOfItsComet(t *testing.T) {
	o := plain.openTunnel(t)
	serverConfig, clientConfig := tlstest.Configs(t)
	comet, ours := tls.Server(o.comet, serverConfig), eventloop.Client(o.sides.Comet, clientConfig)
	go comet.Handshake()
	if err := ours.Handshake(); err != nil {
		t.Fatal(err)
	}
	o.sides.Comet, o.sides.CometTLS = ours, ours
	o.sides.ClientSocket, _ = testenv.TCPPair(t)
	o.sides.ClientSocket.Close()
	o.Start(startLoops(t).Next(), Preamble{})
	comet.Write(cometSays)
	comet.Close()
	o.expectBytes(t, cometSays, wsframe.CloseFrame(wsframe.Restart))
	o.client.Close()
	o.expectEnd(t, None)
}

// A tunnel that never starts gives its connections up, at once also when it is asked to
// end meanwhile.
func TestTunnelIsAbandoned(t *testing.T) { everyKind(t, testTunnelIsAbandoned) }

func testTunnelIsAbandoned(t *testing.T, k kind) {
	o := k.openTunnel(t)
	o.CloseGracefully(Draining)
	o.Abandon()
	o.expectEnd(t, None)
	for _, side := range []peer{o.client, o.comet} {
		side.SetReadDeadline(time.Now().Add(10 * time.Second))
		if n, err := side.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Errorf("%d bytes, %v", n, err)
		}
	}
}
