package balancer

import (
	"bufio"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"

	"github.com/halleycomet/halley/balancer/internal/eventloop"
	"github.com/halleycomet/halley/balancer/internal/tunnel"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/internal/net/workerpool"
	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/web/framing"
)

// fastPath serves the common case: one complete Bayeux or application request, over plain TCP or TLS, whose comet is
// certain and whose answer is plain. The request is read, routed and written in an event loop, without
// a goroutine; a poll also waits there. Anything unusual goes to the handler, along with the bytes read
// and the progress made so far. The handler makes all decisions and works without the fast path. So the
// fast path never refuses a request, answers one itself, or sends one twice.
//
// A connection that has left comes back when its request is answered.
type fastPath struct {
	// Fixed after construction.
	b       *Balancer
	metrics *fastMetrics
	loops   []*fastLoop     // one for each loop
	workers workerpool.Pool // serve connections that have left the fast path, and fetch those with TLS to the comets

	// Safe for any goroutine.
	next    atomic.Uint32
	clients atomic.Int64 // connections on the fast path
	parked  atomic.Int64 // connections waiting until their request can be served
}

func newFastPath(b *Balancer) *fastPath {
	fp := &fastPath{b: b, metrics: newFastMetrics()}
	for _, loop := range b.loops.All() {
		l := &fastLoop{path: fp, b: b, events: loop, pools: make(map[*upstream.Pool]*upstream.LoopPool)}
		l.br = bufio.NewReaderSize(&l.input, framing.MaxHead)
		fp.loops = append(fp.loops, l)
	}
	return fp
}

// waitForWorkers waits for the workers to finish. Call it after the loops have ended.
func (fp *fastPath) waitForWorkers() {
	if fp != nil {
		fp.workers.Close()
	}
}

// adoptConn takes over an accepted connection. If it returns false, the frontend must serve the connection.
func (fp *fastPath) adoptConn(accepted net.Conn) bool {
	c := clientConnOf(accepted)
	if fp == nil || c == nil || c.readyDuringShutdown.Load() {
		return false
	}
	return fp.nextLoop().adoptConn(c.toClientSocket(), false, nil)
}

// clientSocket is the connection of a client on its way between the frontend and an event loop.
type clientSocket struct {
	eventloop.Conn
	slot        *connSlot
	proxiedAddr net.Addr   // client address reported by a proxy; nil: use the peer's address
	peer        netip.Addr // the result of clientAddr, or zero if that is not known yet
	tls         *clientTLS // nil: plain TCP

	detached         *webSocket // set if this is a WebSocket that has lost its comet
	frames           []byte     // frames to send first on that WebSocket
	closeAfterFrames bool       // close the WebSocket after those frames
	unread           []byte     // frames that were read from that WebSocket and not handled yet
}

func (c *clientConn) toClientSocket() clientSocket {
	s := clientSocket{Conn: plainTCP(c), slot: c.slot, proxiedAddr: c.proxiedAddr, peer: c.peer}
	if c.tls != nil {
		s.tls = c.tls.clientTLS
	}
	return s
}

// clientAddr returns the client address reported by a proxy, or else the socket's remote address.
func (s clientSocket) clientAddr() netip.Addr {
	switch {
	case s.peer.IsValid():
		return s.peer
	case s.proxiedAddr != nil:
		return ipOf(s.proxiedAddr)
	}
	return ipOf(s.RemoteAddr())
}

// resumeParked resumes the parked requests that wait for a change in the fleet.
func (fp *fastPath) resumeParked() {
	if fp != nil && fp.parked.Load() > 0 {
		fp.postToLoops(func(l *fastLoop) { l.resumeParked(false) })
	}
}

// nextLoop returns the loop for the next connection, round-robin.
func (fp *fastPath) nextLoop() *fastLoop { return fp.loops[int(fp.next.Add(1))%len(fp.loops)] }

// postToLoops posts call to every event loop.
func (fp *fastPath) postToLoops(call func(*fastLoop)) {
	if fp == nil {
		return
	}
	for _, l := range fp.loops {
		l.events.Post(func() { call(l) })
	}
}

// len is how many connections of clients are on the fast path.
func (fp *fastPath) len() int {
	if fp == nil {
		return 0
	}
	return int(fp.clients.Load())
}

// interruptRequests is the fast path's counterpart of [upstream.Pool.Interrupt] and, if gone is set, of
// [upstream.Pool.Close].
func (fp *fastPath) interruptRequests(u *upstream.Pool, outage upstream.Outage, gone bool) {
	fp.postToLoops(func(l *fastLoop) {
		if p := l.pools[u]; p != nil {
			p.Interrupt(outage)
			if gone {
				p.Closed = true
				delete(l.pools, u)
			}
		}
	})
}

// forLoopPools has each event loop call f with its own connections to a comet.
func (fp *fastPath) forLoopPools(u *upstream.Pool, f func(*upstream.LoopPool)) {
	fp.postToLoops(func(l *fastLoop) {
		if p := l.pools[u]; p != nil {
			f(p)
		}
	})
}

// closeIdleCometConn has each event loop close an idle connection to a comet.
func (fp *fastPath) closeIdleCometConn(u *upstream.Pool) {
	fp.postToLoops(func(l *fastLoop) {
		if p := l.pools[u]; p != nil && len(p.Idle) > 0 {
			p.Idle[0].Discard()
		}
	})
}

// closeAfterNextAnswer begins a gradual shutdown: each connection, including new ones, is closed after its next
// answer.
func (fp *fastPath) closeAfterNextAnswer() {
	fp.postToLoops(func(l *fastLoop) {
		l.stopping, l.keepsIdleConns = true, true
		l.resumeParked(true)
		for c := l.first; c != nil; {
			next := c.next
			if c.state == clientDetached {
				c.closeDetached(wsframe.GoingAway, tunnel.Stopping.String())
			}
			c = next
		}
	})
}

// endPollsForStop is the fast path's counterpart of [upstream.Pool.EndPollsForStop].
func (fp *fastPath) endPollsForStop(most int) (n int) {
	if fp == nil {
		return 0
	}
	ended := make(chan int, 1)
	for _, l := range fp.loops {
		if n < most && l.events.Post(func() { ended <- l.endPollsForStop(most - n) }) {
			n += <-ended
		}
	}
	return n
}

func (l *fastLoop) endPollsForStop(most int) (n int) {
	for _, p := range l.pools {
		n += p.EndPollsForStop(most - n)
	}
	return n
}

// beginShutdown begins the shutdown. Connections between requests are closed now, and the others after their
// answer.
func (fp *fastPath) beginShutdown() { fp.postToLoops((*fastLoop).beginShutdown) }

func (l *fastLoop) beginShutdown() {
	l.stopping, l.keepsIdleConns = true, false
	l.resumeParked(true)
	for c := l.first; c != nil; {
		next := c.next
		switch {
		case c.state == clientIdle && c.sentData:
			c.closeIfStillIdle()
		case c.state == clientWriting:
			c.closeAfterWrite = true
		case c.state == clientDetached:
			c.closeDetached(wsframe.GoingAway, tunnel.Stopping.String())
		}
		c = next
	}
}

// evict ends up to n connections of the given kind, oldest first within each event loop, and returns
// how many it ended.
func (fp *fastPath) evict(kind evictionClass, n int) (ended int) {
	if fp == nil || fp.clients.Load() == 0 || (kind == evictWaiting && fp.parked.Load() == 0) {
		return 0
	}
	done := make(chan int, 1)
	for i, l := range fp.loops {
		left := len(fp.loops) - i
		if share := (n - ended + left - 1) / left; share > 0 && l.events.Post(func() { done <- l.evict(kind, share) }) {
			ended += <-done
		}
	}
	return ended
}

func (l *fastLoop) evict(kind evictionClass, n int) int {
	var some []*fastConn
	for c := l.first; c != nil; c = c.next {
		if c.isEvictable(kind) {
			some = append(some, c)
		}
	}
	slices.SortFunc(some, func(a, b *fastConn) int { return a.began.Compare(b.began) })
	some = some[:min(n, len(some))]
	for _, c := range some {
		if kind == evictWaiting {
			c.evictParked()
		} else {
			c.close()
		}
	}
	return len(some)
}

// isEvictable reports whether c is of the kind being evicted.
func (c *fastConn) isEvictable(kind evictionClass) bool {
	switch c.state {
	case clientParked:
		return kind == evictWaiting && c.loop.since(c.began) >= evictionAge
	case clientIdle, clientReading:
		return kind != evictWaiting && (kind == evictNew) == (c.loop.since(c.began) < evictionAge)
	default:
		return false
	}
}

// closeUnusedConns closes the connections whose client has never sent anything.
func (fp *fastPath) closeUnusedConns() {
	fp.postToLoops(func(l *fastLoop) { l.closeMatching(func(c *fastConn) bool { return !c.sentData }) })
}

// closeAll closes all connections but the WebSockets, which close by themselves once the stop time is over.
func (fp *fastPath) closeAll() {
	fp.postToLoops(func(l *fastLoop) { l.closeMatching(func(c *fastConn) bool { return c.state != clientDetached }) })
}
