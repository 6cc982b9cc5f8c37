package balancer

import (
	"container/list"
	"net"
	"sync"
	"time"
)

// maxHandshakes limits concurrent connection handshakes. At the limit the oldest connection is closed:
// handshakes are quick, so it is probably silent.
const maxHandshakes = 2048

// handshakes tracks connections that are in the TLS handshake or still sending a PROXY header.
type handshakes struct {
	limit   int
	crowded func() // called for each connection closed because of the limit

	mu sync.Mutex
	// Guarded by mu.
	order list.List // of *clientConn, the oldest first
	over  bool      // closeAll was called
}

func newHandshakes(limit int, crowded func()) *handshakes {
	return &handshakes{limit: limit, crowded: crowded}
}

// add tracks c until undo is called.
func (g *handshakes) add(c *clientConn) (undo func()) {
	g.mu.Lock()
	var oldest *clientConn
	if g.order.Len() >= g.limit {
		oldest = g.order.Remove(g.order.Front()).(*clientConn)
	}
	at := g.order.PushBack(c)
	over := g.over
	g.mu.Unlock()
	if over {
		c.TCPConn.Close()
	}
	if oldest != nil {
		g.crowded()
		oldest.TCPConn.Close()
	}
	return func() {
		g.mu.Lock()
		g.order.Remove(at) // does nothing when it was taken out
		g.mu.Unlock()
	}
}

// evict closes up to n stalled connections, the oldest first, and returns how many. It spares recent
// ones, or clients that arrive together would only evict each other.
func (g *handshakes) evict(kind evictable, n int) int {
	if kind != evictIdle {
		return 0
	}
	var stalled []*clientConn
	cutoff := time.Now().Add(-idleLong).UnixNano()
	g.mu.Lock()
	for e := g.order.Front(); e != nil && len(stalled) < n; e = e.Next() {
		c := e.Value.(*clientConn)
		if since := c.rests.Load(); since != 0 && since <= cutoff && c.rests.CompareAndSwap(since, 0) {
			stalled = append(stalled, c)
		}
	}
	g.mu.Unlock()
	for _, c := range stalled {
		c.TCPConn.Close()
		c.slot.yield() // the new connection cannot wait for the handshake to fail
	}
	return len(stalled)
}

// closeAll closes all tracked connections, and any that are added later.
func (g *handshakes) closeAll() {
	g.mu.Lock()
	g.over = true
	g.mu.Unlock()
	g.close(anyClient)
}

// close closes the connections that match the predicate.
func (g *handshakes) close(which func(net.Conn) bool) {
	g.mu.Lock()
	var some []*clientConn
	for e := g.order.Front(); e != nil; e = e.Next() {
		if c := e.Value.(*clientConn); which(c) {
			some = append(some, c)
		}
	}
	g.mu.Unlock()
	for _, c := range some {
		c.TCPConn.Close()
	}
}

func (g *handshakes) len() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.order.Len()
}
