package balancer

import (
	"bytes"
	"io"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/tunnel"
	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/net/wsframe/wsframetest"
)

// A graceful close forwards all that the comet sends before its close frame. The comet gets nothing after the
// balancer's close frame.
func TestTunnelEndsInOrder(t *testing.T) {
	t.Parallel()
	forEachDriver(t, testTunnelEndsInOrder)
}

func testTunnelEndsInOrder(t *testing.T, way tunnelDriver) {
	way.needRealTime(t)
	t.Parallel()
	said, more := wsframetest.Frame(1, true, []byte("said by the client"), true), wsframetest.Frame(1, true, noise(300), false)
	long := wsframetest.Frame(1, true, noise(60_000), false)
	bye := wsframetest.Frame(8, true, []byte{3, 233}, false)
	for i, tc := range []struct {
		name string
		ends func(l *closingTunnel)
	}{
		{"the comet answers", func(l *closingTunnel) {
			l.client.Write(said)
			l.expectBytes(l.comet, said)
			l.closeGracefully()
			l.expectClose()
			l.client.Write(said) // which is too late
			l.comet.Write(slices.Concat(more, long, bye, more))
			l.expectBytes(l.client, slices.Concat(more, long, wsframe.CloseFrame(closeCodes[l.why])))
		}},
		{"the comet answers byte by byte", func(l *closingTunnel) {
			l.closeGracefully()
			l.expectClose()
			for _, c := range slices.Concat(more, wsframetest.Frame(9, true, []byte{0x88}, false), wsframetest.Frame(0x8a, true, nil, false)) {
				l.comet.Write([]byte{c})
			}
			l.expectBytes(l.client, slices.Concat(more, wsframetest.Frame(9, true, []byte{0x88}, false), wsframetest.Frame(0x8a, true, nil, false)))
			for _, c := range bye {
				l.comet.Write([]byte{c})
			}
			l.expectBytes(l.client, wsframe.CloseFrame(closeCodes[l.why]))
		}},
		{"the comet is within a frame", func(l *closingTunnel) {
			l.comet.Write(long[:30_000])
			l.expectBytes(l.client, long[:30_000])
			l.closeGracefully()
			l.expectClose()
			l.comet.Write(append(long[30_000:len(long):len(long)], bye...))
			l.expectBytes(l.client, append(long[30_000:len(long):len(long)], wsframe.CloseFrame(closeCodes[l.why])...))
		}},
		{"the client is within a frame", func(l *closingTunnel) {
			masked := wsframetest.Frame(1, true, noise(60_000), true)
			for _, at := range []int{1, 3, 30_000} {
				l.client.Write(masked[:at])
				l.expectBytes(l.comet, masked[:at])
				if at != 30_000 {
					l.client.Write(masked[at:])
					l.expectBytes(l.comet, masked[at:])
				}
			}
			l.closeGracefully()
			l.comet.Write(more)
			l.expectBytes(l.client, more)
			l.client.Write(slices.Concat(masked[30_000:], said))
			l.expectBytes(l.comet, masked[30_000:])
			l.expectClose()
			l.comet.Write(append(more[:len(more):len(more)], bye...))
			l.expectBytes(l.client, slices.Concat(more, wsframe.CloseFrame(closeCodes[l.why])))
		}},
		{"the comet does not answer", func(l *closingTunnel) {
			began := time.Now()
			l.closeGracefully()
			l.expectClose()
			l.comet.Write(more)
			l.expectBytes(l.client, slices.Concat(more, wsframe.CloseFrame(closeCodes[l.why])))
			if took := time.Since(began); took < answerTime/2 {
				l.t.Errorf("the comet had %v", took)
			}
		}},
		{"the comet does not answer, within a frame", func(l *closingTunnel) {
			l.comet.Write(long[:30_000])
			l.expectBytes(l.client, long[:30_000])
			l.closeGracefully()
			l.expectClose()
			time.Sleep(answerTime + 200*time.Millisecond) // the close becomes overdue
			l.comet.Write(long[30_000:])
			l.expectBytes(l.client, append(long[30_000:len(long):len(long)], wsframe.CloseFrame(closeCodes[l.why])...))
		}},
		{"the client does not end its frame", func(l *closingTunnel) {
			l.client.Write(said[:7])
			l.expectBytes(l.comet, said[:7])
			l.closeGracefully()
			l.comet.Write(more)
			l.expectBytes(l.client, slices.Concat(more, wsframe.CloseFrame(closeCodes[l.why])))
		}},
		{"the comet ends without a word", func(l *closingTunnel) {
			l.closeGracefully()
			l.expectClose()
			l.comet.Write(more)
			l.comet.Close()
			l.expectBytes(l.client, slices.Concat(more, wsframe.CloseFrame(closeCodes[l.why])))
		}},
		{"much is on its way, to a slow client", func(l *closingTunnel) {
			flood := bytes.Repeat(long, 100)
			var wg sync.WaitGroup
			defer wg.Wait()
			wg.Go(func() {
				l.comet.Write(flood)
				l.comet.SetReadDeadline(time.Now().Add(10 * time.Second))
				io.ReadFull(l.comet, make([]byte, 8))
				l.comet.Write(append(more[:len(more):len(more)], bye...))
			})
			l.expectBytes(l.client, flood[:100])
			l.closeGracefully()
			for rest := flood[100:]; len(rest) > 0; <-time.After(30 * time.Millisecond) {
				n := min(len(rest), 100_000)
				l.expectBytes(l.client, rest[:n])
				rest = rest[n:]
			}
			l.expectBytes(l.client, slices.Concat(more, wsframe.CloseFrame(closeCodes[l.why])))
		}},
	} {
		for n, why := range []tunnel.CloseReason{tunnel.Draining, tunnel.Stopping} {
			if i > 0 && i%2 != n {
				continue // the first with both, of the others each with one
			}
			t.Run(tc.name+", "+why.String(), func(t *testing.T) {
				t.Parallel()
				way.run(t, func(t *testing.T) {
					comets := make(chan net.Conn, 1)
					b := way.startWithComets(t, quickConfig(), newFakeComet(t, "a", rawSocket(comets)))
					l := &closingTunnel{testBalancer: b, why: why}
					l.client, _, _ = b.rawDial("")
					l.comet = <-comets
					defer l.comet.Close()
					tc.ends(l)
					l.expectEOF(l.client)
					l.client.Close()
					l.comet.Close()
					b.until("the tunnel has ended", func() bool { return b.tunnels.Len() == 0 && b.clients.len() == 0 })
					if n := metricValue(t, b.metrics.closedTunnels.WithLabelValues(why.String())); n != 1 {
						t.Errorf("counted %v times", n)
					}
				})
			})
		}
	}
}

// If either side has already sent a close frame, the balancer forwards it and adds none.
func TestTunnelEndsByItself(t *testing.T) {
	t.Parallel()
	forEachDriver(t, testTunnelEndsByItself)
}

func testTunnelEndsByItself(t *testing.T, way tunnelDriver) {
	way.needRealTime(t)
	way.run(t, func(t *testing.T) {
		fromClient, fromComet := wsframetest.Frame(8, true, []byte{3, 232}, true), wsframetest.Frame(8, true, []byte{3, 232}, false)
		comets := make(chan net.Conn, 1)
		b := way.startWithComets(t, quickConfig(), newFakeComet(t, "a", rawSocket(comets)))
		l := &closingTunnel{testBalancer: b, why: tunnel.Stopping}
		l.client, _, _ = b.rawDial("")
		l.comet = <-comets
		l.client.Write(fromClient)
		l.expectBytes(l.comet, fromClient)
		l.closeGracefully()
		l.comet.Write(fromComet)
		l.comet.Close()
		l.expectBytes(l.client, fromComet)
		l.expectEOF(l.client)
		l.client.Close()
		b.until("the tunnel has ended", func() bool { return b.tunnels.Len() == 0 && b.clients.len() == 0 })
	})
}

// A comet that goes down while its answer is awaited ends the tunnel at once.
func TestTunnelEndsByDeath(t *testing.T) {
	t.Parallel()
	forEachDriver(t, testTunnelEndsByDeath)
}

func testTunnelEndsByDeath(t *testing.T, way tunnelDriver) {
	way.needRealTime(t)
	way.run(t, func(t *testing.T) {
		comets := make(chan net.Conn, 1)
		a := newFakeComet(t, "a", rawSocket(comets))
		b := way.startWithComets(t, quickConfig(), a)
		l := &closingTunnel{testBalancer: b, why: tunnel.Stopping}
		l.client, _, _ = b.rawDial("")
		l.comet = <-comets
		defer l.comet.Close()
		l.closeGracefully()
		l.expectClose()
		b.giveUp(a)
		l.expectBytes(l.client, wsframe.CloseFrame(wsframe.Restart))
		l.expectEOF(l.client)
		l.client.Close()
		b.until("the tunnel has ended", func() bool { return b.tunnels.Len() == 0 && b.clients.len() == 0 })
	})
}

// Messages sent after the comet got a close frame are refused before the client gets its own.
func TestTunnelRefusesLateMessages(t *testing.T) {
	t.Parallel()
	forEachDriver(t, testTunnelRefusesLateMessages)
}

func testTunnelRefusesLateMessages(t *testing.T, way tunnelDriver) {
	way.needRealTime(t)
	way.run(t, func(t *testing.T) {
		for _, why := range []tunnel.CloseReason{tunnel.Draining, tunnel.Stopping} {
			comets := make(chan net.Conn, 1)
			b := way.startWithComets(t, quickConfig(), newFakeComet(t, "a", rawSocket(comets)))
			l := &closingTunnel{testBalancer: b, why: why}
			l.client = b.dialDirect()
			b.upgradeOver(l.client, "/socket", "", "")
			l.comet = <-comets
			l.closeGracefully()
			l.expectClose()
			l.client.Write(wsframetest.Frame(1, true, []byte(`[{"id":"7","channel":"/a","data":{"x":1},"clientId":"c"}]`), true))
			l.comet.Write(wsframetest.Frame(8, true, []byte{3, 233}, false))
			const refusal = `[{"id":"7","channel":"/a","successful":false,"error":"503::no_comet"}]`
			l.expectBytes(l.client, append(wsframetest.Frame(1, true, []byte(refusal), false), wsframe.CloseFrame(closeCodes[why])...))
			l.expectEOF(l.client)
			l.client.Close()
			l.comet.Close()
			b.until("the tunnel has ended", func() bool { return b.tunnels.Len() == 0 && b.clients.len() == 0 })
		}
	})
}
