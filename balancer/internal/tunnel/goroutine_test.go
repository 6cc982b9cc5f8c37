package tunnel

import (
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/net/wsframe/wsframetest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// pipeConn is a connection without a network and without buffers. Each half can be closed.
type pipeConn struct {
	net.Conn              // what is read
	out      net.Conn     // what is written
	reset    *atomic.Bool // the end is to be a reset
}

func (h pipeConn) Write(p []byte) (int, error)         { return h.out.Write(p) }
func (h pipeConn) SetLinger(int) error                 { h.reset.Store(true); return nil }
func (h pipeConn) CloseWrite() error                   { return h.out.Close() }
func (h pipeConn) SetWriteDeadline(at time.Time) error { return h.out.SetWriteDeadline(at) }

func (h pipeConn) SetDeadline(at time.Time) error {
	return errors.Join(h.Conn.SetDeadline(at), h.out.SetDeadline(at))
}

func (h pipeConn) Close() error { return errors.Join(h.Conn.Close(), h.out.Close()) }

// line is both ends of one.
func line() (a, b pipeConn) {
	toB, fromA := net.Pipe()
	toA, fromB := net.Pipe()
	return pipeConn{fromB, toB, new(atomic.Bool)}, pipeConn{fromA, toA, new(atomic.Bool)}
}

// goroutineTunnel is a tunnel that two goroutines carry, in a bubble: its time is the test's.
type goroutineTunnel struct {
	*goroutineDriver
	client, comet peer // their own ends
	ended         chan CloseReason
	began         time.Time
}

// startPair starts a tunnel without buffered bytes.
func (k kind) startPair(t *testing.T, limit time.Duration) *goroutineTunnel {
	return k.startPairWith(t, limit, Preamble{})
}

// startPairWith starts a tunnel with bytes that were read before.
func (k kind) startPairWith(t *testing.T, limit time.Duration, begun Preamble) *goroutineTunnel {
	p := &goroutineTunnel{ended: make(chan CloseReason, 1), began: time.Now()}
	var client, comet peer
	inner, outer := line()
	p.client, client = k.connect(t, outer, inner)
	comet, p.comet = line()
	tunnel := &Tunnel{writeTimeout: limit, release: func() {}, owner: &owner{ended: p.ended}}
	begun.Answer = []byte("answer")
	startGoroutines(tunnel, client, comet, begun)
	p.goroutineDriver = tunnel.driver.(*goroutineDriver)
	if n, err := io.ReadFull(p.client, make([]byte, 6)); err != nil {
		panic(n)
	}
	return p
}

// expectElapsed checks how long it is since the tunnel began, to the nanosecond.
func (p *goroutineTunnel) expectElapsed(t *testing.T, want time.Duration, what string) {
	t.Helper()
	if took := time.Since(p.began); took != want {
		t.Errorf("%s after %v, not after %v", what, took, want)
	}
}

// expectBytes reads exactly these bytes from one side.
func (p *goroutineTunnel) expectBytes(t *testing.T, from io.Reader, want ...[]byte) {
	t.Helper()
	all := slices.Concat(want...)
	got := make([]byte, len(all))
	if n, err := io.ReadFull(from, got); err != nil || !slices.Equal(got, all) {
		t.Fatalf("% .20x %v, instead of % .20x", got[:n], err, all)
	}
}

// expectEOF reads EOF from one side.
func (p *goroutineTunnel) expectEOF(t *testing.T, from io.Reader) {
	t.Helper()
	if rest, err := io.ReadAll(from); err != nil || len(rest) > 0 {
		t.Fatalf("instead of the end: % .20x %v", rest, err)
	}
}

// A side is stuck only after a whole write timeout without progress. This holds only without TLS, which cannot resume a
// write that has timed out.
func TestGoroutineDriverIsPatient(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		const limit = time.Second
		p := plain.startPair(t, limit)
		go p.comet.Write(wsframetest.Frame(2, true, make([]byte, 10_000), false))
		for range 30 {
			time.Sleep(limit / 2)
			if n, err := p.client.Read(make([]byte, 1)); n != 1 || err != nil {
				t.Fatalf("cut after %v: %v", time.Since(p.began), err)
			}
		}
		last := time.Since(p.began)
		if why := <-p.ended; why != ClientStuck {
			t.Errorf("ended by %v", why)
		}
		if took := time.Since(p.began) - last; took < limit || took > limit+limit/2 {
			t.Errorf("cut %v after it took something last", took)
		}
		p.comet.Close()
		p.client.Close()
	})
}

// A dead comet is reset at once, and its client gets time to close.
func TestGoroutineDriverLetsADeadCometGo(t *testing.T) { everyKind(t, testPairLetsADeadCometGo) }

func testPairLetsADeadCometGo(t *testing.T, k kind) {
	testenv.Run(t, func(t *testing.T) {
		p := k.startPair(t, time.Minute)
		p.CloseNow(CometDown)
		p.expectBytes(t, p.client, wsframe.CloseFrame(wsframe.Restart))
		p.expectEOF(t, p.client)
		p.expectEOF(t, p.comet)
		p.expectElapsed(t, 0, "both are told")
		if why := <-p.ended; why != CometDown {
			t.Errorf("ended by %v", why)
		}
		p.expectElapsed(t, Linger, "it ends")
		if !p.sides[cometSide].conn.(pipeConn).reset.Load() {
			t.Error("the comet may yet act on what the client has said")
		}
	})
}

// A healthy comet gets the client's data in flight, and time to close. Its own further data is dropped.
func TestGoroutineDriverEndsGently(t *testing.T) { everyKind(t, testPairEndsGently) }

func testPairEndsGently(t *testing.T, k kind) {
	for _, tc := range []struct {
		name string
		ends func(t *testing.T, p *goroutineTunnel)
		took time.Duration
	}{
		{"both end", func(t *testing.T, p *goroutineTunnel) {
			p.client.Close()
			p.expectEOF(t, p.comet)
			p.comet.Close()
		}, 0},
		{"the comet takes its time", func(t *testing.T, p *goroutineTunnel) {
			p.client.Close()
			p.expectEOF(t, p.comet)
			time.Sleep(Linger / 2)
			if _, err := p.comet.Write([]byte("dropped")); err != nil {
				t.Error(err)
			}
			p.comet.Close()
		}, Linger / 2},
		{"the comet does not end", func(t *testing.T, p *goroutineTunnel) {
			p.client.Close()
			p.expectEOF(t, p.comet)
		}, Linger},
		{"neither ends", func(t *testing.T, p *goroutineTunnel) {
			p.expectEOF(t, p.comet)
			p.expectElapsed(t, Linger, "the comet is told the end")
		}, 2 * Linger},
	} {
		t.Run(tc.name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				p := k.startPair(t, time.Minute)
				p.CloseNow(Stopping)
				p.expectBytes(t, p.client, wsframe.CloseFrame(wsframe.GoingAway))
				p.expectEOF(t, p.client)
				more := wsframetest.Frame(1, true, []byte("more"), true)
				p.client.Write(more)
				p.expectBytes(t, p.comet, more)
				for range 3 {
					if _, err := p.comet.Write([]byte("dropped")); err != nil {
						t.Fatal(err)
					}
				}
				tc.ends(t, p)
				if why := <-p.ended; why != Stopping {
					t.Errorf("ended by %v", why)
				}
				p.expectElapsed(t, tc.took, "it ends")
				if p.in != int64(len(more)) || p.out != int64(len("answer")+len(wsframe.CloseFrame(wsframe.GoingAway))) {
					t.Errorf("%d bytes in, %d out", p.in, p.out)
				}
			})
		})
	}
}

// The balancer's close frame does not count as the client's bytes. All messages are counted, including those before the
// start and those during the close.
func TestGoroutineDriverCounts(t *testing.T) { everyKind(t, testPairCounts) }

func testPairCounts(t *testing.T, k kind) {
	testenv.Run(t, func(t *testing.T) {
		said, heard, bye := wsframetest.Frame(1, true, []byte("said"), true), wsframetest.Frame(2, true, []byte("heard"), false), wsframetest.Frame(8, true, []byte{3, 233}, false)
		p := k.startPairWith(t, time.Minute, Preamble{Frames: slices.Concat(heard, heard), Early: said})
		p.expectBytes(t, p.client, heard, heard)
		p.expectBytes(t, p.comet, said)
		p.CloseGracefully(Draining)
		expectCloseFrame(t, p.comet, Draining)
		go p.comet.Write(slices.Concat(heard, bye))
		p.expectBytes(t, p.client, heard, wsframe.CloseFrame(wsframe.Restart))
		p.expectEOF(t, p.client)
		p.expectElapsed(t, probeTime[clientSide], "all is said")
		p.client.Close()
		p.comet.Close()
		if why := <-p.ended; why != Draining || p.in != int64(len(said)) || p.owner.(*owner).messages.Load() != 4 {
			t.Errorf("ended by %v, %d bytes in, %d messages", why, p.in, p.owner.(*owner).messages.Load())
		}
	})
}

// A side is not stuck because the process itself stood still for longer than the limit.
func TestGoroutineDriverAfterAStandstill(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		p := plain.startPair(t, time.Second)
		p.comet.Write(cometSays)
		synctest.Wait()
		p.withLock(func() { // what a timer finds that fires a minute late
			p.sides[clientSide].due = time.Now().Add(-time.Minute)
			p.sides[clientSide].progress.Store(false)
			p.down.backlog.lastProgress = p.sides[clientSide].due
			p.handleTimer(clientSide)
		})
		p.expectBytes(t, p.client, cometSays)
		p.client.Close()
		p.comet.Close()
		if why := <-p.ended; why != None {
			t.Errorf("ended by %v", why)
		}
	})
}

// trickle writes a frame that never ends, until that fails.
func trickle(client peer) {
	for _, err := client.Write(wsframetest.Frame(2, true, make([]byte, 1000), true)[:10]); err == nil; _, err = client.Write([]byte{0}) {
		time.Sleep(Linger / 7)
	}
}

// A client cannot put off the end by sending more.
func TestGoroutineDriverIsNotPutOff(t *testing.T) {
	for name, test := range map[string]func(*testing.T, *goroutineTunnel){
		"within a message": func(t *testing.T, p *goroutineTunnel) {
			p.CloseGracefully(Stopping)
			p.expectBytes(t, p.client, wsframe.CloseFrame(wsframe.GoingAway))
			p.expectElapsed(t, answerTime+probeTime[cometSide], "the client is told")
			<-p.ended
		},
		"while it takes nothing": func(t *testing.T, p *goroutineTunnel) {
			p.comet.Write(cometSays)
			synctest.Wait()
			p.CloseNow(Stopping)
			<-p.ended
			p.expectElapsed(t, Linger, "it ends")
		},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				p := plain.startPair(t, time.Minute)
				var peers sync.WaitGroup
				defer peers.Wait()
				peers.Go(func() { trickle(p.client) })
				peers.Go(func() { io.Copy(io.Discard, p.comet) })
				synctest.Wait()
				test(t, p)
			})
		})
	}
}

// A comet that does not read its close frame still has only answerTime.
func TestGoroutineDriverDoesNotWaitForADeafComet(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		p := plain.startPair(t, time.Minute)
		p.client.Write(text("never read"))
		p.CloseGracefully(Stopping)
		p.expectBytes(t, p.client, wsframe.CloseFrame(wsframe.GoingAway))
		p.expectElapsed(t, answerTime+probeTime[cometSide], "the client is told")
		<-p.ended
	})
}

// All that a late comet has sent reaches a client that is slow to take it.
func TestGoroutineDriverForwardsAllOfALateComet(t *testing.T) {
	everyKind(t, func(t *testing.T, k kind) {
		testenv.Run(t, func(t *testing.T) {
			p := k.startPair(t, time.Minute)
			p.CloseGracefully(Stopping)
			expectCloseFrame(t, p.comet, Stopping)
			go func() {
				for range 3 {
					p.comet.Write(cometSays)
				}
			}()
			for range 3 {
				time.Sleep(2 * answerTime)
				p.expectBytes(t, p.client, cometSays)
			}
			p.expectBytes(t, p.client, wsframe.CloseFrame(wsframe.GoingAway))
			p.expectEOF(t, p.client)
			<-p.ended
		})
	})
}

// A tunnel that goroutines carry has no Reattacher, and its client is owed the queued messages all the same.
func TestGoroutineDriverTellsADrainingCometThatItsClientMoves(t *testing.T) {
	everyKind(t, func(t *testing.T, k kind) {
		for _, why := range []CloseReason{Draining, Stopping} {
			testenv.Run(t, func(t *testing.T) {
				p := k.startPair(t, time.Minute)
				p.CloseGracefully(why)
				expectCloseFrame(t, p.comet, why)
				p.comet.Close()
				p.expectBytes(t, p.client, wsframe.CloseFrame(why.closeCode()))
				p.expectEOF(t, p.client)
				p.client.Close()
				<-p.ended
			})
		}
	})
}
