package tunnel

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/balancer/internal/chunk"
	"github.com/halleycomet/halley/balancer/internal/eventloop"
	"github.com/halleycomet/halley/internal/net/panicguard"
	"github.com/halleycomet/halley/internal/net/tcpinfo"
)

// goroutineDriver drives a relay over blocking connections, where no event loop can. Each side has a goroutine that
// reads it, and that writes to the other side what the relay forwards. Any other call that may block gets a goroutine
// for as long as it takes.
type goroutineDriver struct {
	mu sync.Mutex // guards the relay and the sides, and is never held during I/O
	relay
	sides   [2]blockingSide
	taken   sync.Cond // a chunk was taken, or a side closed
	running sync.WaitGroup
}

// blockingSide is one connection of a goroutineDriver.
type blockingSide struct {
	conn   net.Conn
	closed bool

	in      *chunk.Chunk // read, and not yet taken by the relay
	readErr error
	probe   probe

	out      *chunk.Chunk // accepted from the relay, and not yet written
	outLen   int
	writeErr error
	writing  bool        // a goroutine has undertaken to write out
	progress atomic.Bool // see driver.write; set without the lock

	timer *time.Timer
	due   time.Time // zero: no deadline
}

// probe is how far a reader has got in finding out whether its side is drained.
type probe uint8

const (
	probeNone probe = iota
	probeWanted
	probeRunning
	probeDrained
)

// probeTime is how long a probe takes. The client is read for that long, and the comet until it is silent for that long.
var probeTime = [...]time.Duration{clientSide: 5 * time.Millisecond, cometSide: 20 * time.Millisecond}

// past is a deadline that has passed.
var past = time.Unix(1, 0)

func startGoroutines(t *Tunnel, client, comet net.Conn, begun Preamble) {
	g := &goroutineDriver{relay: relay{Tunnel: t}}
	g.taken.L = &g.mu
	g.mu.Lock()
	defer g.mu.Unlock()
	for s, conn := range [...]net.Conn{clientSide: client, cometSide: comet} {
		g.sides[s].conn = conn
		_ = conn.SetWriteDeadline(g.writeDeadline(conn)) // if it is closed, a write says so
		g.running.Go(func() { g.readLoop(side(s)) })
	}
	t.setDriver(g)
	g.start(begun)
	g.startCloseTimeout()
}

// readLoop gives the relay what a side sends, until that ends.
func (g *goroutineDriver) readLoop(from side) {
	defer panicguard.RecoverMarked(func(p *panicguard.Panic) { g.withLock(func() { g.handlePanic(p) }) })
	s, source := &g.sides[from], chunk.NewSource(g.sides[from].conn)
	for open := true; open; {
		c, err := source.Next()
		g.mu.Lock()
		if (s.probe == probeWanted || s.probe == probeRunning) && errors.Is(err, os.ErrDeadlineExceeded) {
			g.advanceProbe(from, source)
		} else {
			g.deliverRead(from, c, err)
		}
		open = s.readErr == nil && !s.closed
		g.mu.Unlock()
	}
}

// deliverRead passes the result of one read to the relay. What the relay forwards is written here, which saves waking
// another goroutine.
func (g *goroutineDriver) deliverRead(from side, c *chunk.Chunk, err error) {
	s, to := &g.sides[from], &g.sides[from.other()]
	s.in, s.readErr = c, err
	if from == cometSide && s.probe != probeNone {
		s.probe = probeNone
		s.conn.SetReadDeadline(time.Time{})
	}
	writes := !to.writing
	to.writing = true
	events := eventloop.Readable
	if from == clientSide && err != nil {
		events |= eventloop.Hangup
	}
	g.reportEvents(from, events)
	if writes {
		g.writeLoop(from.other())
	}
	for s.in != nil && !s.closed {
		g.taken.Wait()
	}
	s.in = nil
	if c != nil {
		c.Free()
	}
}

// writeLoop writes what the relay has for a side, until it has nothing more. It unlocks meanwhile.
func (g *goroutineDriver) writeLoop(to side) {
	s, from := &g.sides[to], &g.sides[to.other()]
	for s.out != nil {
		g.mu.Unlock()
		err := g.writeAll(s, s.out.Buf[:s.outLen])
		g.mu.Lock()
		s.out.Free()
		s.out, s.writeErr = nil, err
		g.reportEvents(to, eventloop.Writable)
		if from.in != nil || from.readErr != nil { // its reader raises no further event
			g.reportEvents(to.other(), eventloop.Readable)
		}
	}
	s.writing = false
}

// writeAll writes p, and notes partial progress at each write deadline. Only the relay decides that a side is stuck.
func (g *goroutineDriver) writeAll(s *blockingSide, p []byte) error {
	for {
		n, err := s.conn.Write(p)
		p = p[n:]
		if n > 0 {
			s.progress.Store(true)
		}
		if err == nil || !errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
		next := g.writeDeadline(s.conn)
		if next.IsZero() || s.conn.SetWriteDeadline(next) != nil {
			return err
		}
	}
}

// writeDeadline returns when to interrupt a write: never with TLS, which cannot resume a partly written record.
func (g *goroutineDriver) writeDeadline(conn net.Conn) time.Time {
	if _, isTLS := conn.(interface{ ConnectionState() tls.ConnectionState }); isTLS {
		return time.Time{}
	}
	return time.Now().Add(g.retryTime())
}

// advanceProbe is called when a read deadline has woken the reader.
func (g *goroutineDriver) advanceProbe(from side, source *chunk.Source) {
	s := &g.sides[from]
	// On a busy machine, the deadline can pass before the socket is read.
	if s.probe == probeWanted || (source.Raw() != nil && tcpinfo.HasUnread(source.Raw())) {
		s.probe = probeRunning
		s.conn.SetReadDeadline(time.Now().Add(probeTime[from]))
		return
	}
	s.probe = probeDrained
	s.conn.SetReadDeadline(time.Time{})
	g.handleCloseRequests()
}

// startCloseTimeout ends the wait for a graceful close whose close frame has not reached the comet after answerTime. The
// relay's own deadline cannot: it pauses during each write that blocks, and here all writes do.
func (g *goroutineDriver) startCloseTimeout() {
	if !g.closing {
		return
	}
	time.AfterFunc(answerTime, func() {
		g.withLock(func() {
			hasToldComet := g.late != nil || g.cometWillClose // by a close frame, or by the order to release the session
			isCloseUnsent := !hasToldComet || g.up.backlog != nil
			g.overdue = g.overdue || (isCloseUnsent && !g.waitsForDelivery())
			g.handleCloseRequests()
		})
	})
}

// handleTimer is called by a side's timer, also after its deadline was removed.
func (g *goroutineDriver) handleTimer(which side) {
	s := &g.sides[which]
	if late := time.Since(s.due); !s.due.IsZero() && late >= 0 {
		if late > g.retryTime() {
			s.progress.Store(true) // this process was paused, which is not the peer's fault
		}
		s.due = time.Time{}
		g.reportEvents(which, eventloop.Expired)
	}
}

func (g *goroutineDriver) reportEvents(s side, e eventloop.Events) {
	if !g.sides[s].closed {
		g.handleEvents(s, e)
	}
}

func (g *goroutineDriver) withLock(f func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	f()
}

func (g *goroutineDriver) read(from side) (p []byte, err error) {
	switch s := &g.sides[from]; {
	case s.in != nil:
		p, s.in = s.in.Bytes(), nil // the reader frees it once it has the lock
		g.taken.Broadcast()
		return p, nil
	case s.readErr != nil:
		return nil, s.readErr
	}
	return nil, eventloop.ErrAgain
}

func (g *goroutineDriver) isDrained(from side) bool {
	s := &g.sides[from]
	if s.probe == probeNone {
		s.probe = probeWanted
		s.conn.SetReadDeadline(past)
	}
	return s.probe == probeDrained || s.readErr != nil
}

func (g *goroutineDriver) write(to side, p []byte) (n int, progress bool, err error) {
	s := &g.sides[to]
	progress = s.progress.Swap(false)
	switch {
	case s.out != nil:
		return 0, progress, eventloop.ErrAgain
	case s.writeErr != nil, len(p) == 0:
		return 0, progress, s.writeErr
	}
	s.out = chunk.Get()
	s.outLen = copy(s.out.Buf[:], p)
	if !s.writing {
		s.writing = true
		g.running.Go(func() { g.mu.Lock(); g.writeLoop(to); g.mu.Unlock() })
	}
	return s.outLen, true, eventloop.ErrAgain
}

func (g *goroutineDriver) unacknowledged(to side) int {
	return tcpinfo.UnacknowledgedOn(g.sides[to].conn)
}

func (g *goroutineDriver) spend(side, int) {}

func (g *goroutineDriver) setTimeout(which side, after time.Duration) {
	s := &g.sides[which]
	if after == 0 || s.closed {
		s.due = time.Time{}
		return
	}
	s.due = time.Now().Add(after)
	if s.timer == nil {
		s.timer = time.AfterFunc(after, func() { g.withLock(func() { g.handleTimer(which) }) })
	} else {
		s.timer.Reset(after)
	}
}

func (g *goroutineDriver) closeWrite(which side) {
	if s := &g.sides[which]; !s.closed {
		g.running.Go(func() { CloseWrite(s.conn) })
	}
}

func (g *goroutineDriver) close(which side, reset bool) {
	s := &g.sides[which]
	if s.closed {
		return
	}
	s.closed = true
	if s.timer != nil {
		s.timer.Stop()
	}
	g.taken.Broadcast()
	if reset {
		g.running.Go(func() { ResetConn(s.conn) })
	} else {
		g.running.Go(func() { s.conn.Close() })
	}
}

func (g *goroutineDriver) now() time.Time { return time.Now() }
func (g *goroutineDriver) wake() {
	g.withLock(func() { g.handleCloseRequests(); g.startCloseTimeout() })
}
func (g *goroutineDriver) wakeLater() { go g.wake() }
func (g *goroutineDriver) stop()      { go func() { g.running.Wait(); g.reportEnd() }() }
