package balancer

import (
	"cmp"
	"container/list"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/halleycomet/halley/balancer/internal/shortage"
	"github.com/halleycomet/halley/internal/net/openfiles"
	"github.com/halleycomet/halley/internal/web/tarpit"
)

// Reasons for closing a client connection, the label of halley_balancer_connections_shut_total.
const (
	closedMaxConns      Reason = "max_conns"        // max-conns are open, and none can be evicted
	closedMaxConnsPerIP Reason = "max_conns_per_ip" // its address has max-conns-per-ip
	closedEvicted       Reason = "room"             // it was evicted to make room for a new one
)

// connLimiter counts and limits client connections, including WebSockets and those in an event loop.
type connLimiter struct {
	// Fixed after construction.
	defaultMax int // limit if max-conns is 0; 0 is unlimited
	closed     *prometheus.CounterVec

	mu sync.Mutex
	// Guarded by mu.
	open   int
	lastID uint32
	byIP   map[netip.Addr]int // open connections per address
}

func newConnLimiter() *connLimiter {
	return &connLimiter{
		defaultMax: defaultMaxConns(),
		byIP:       make(map[netip.Addr]int),
		closed: prometheus.NewCounterVec(prometheus.CounterOpts{
			Namespace: "halley", Subsystem: "balancer", Name: "connections_shut_total",
			Help: "Client connections closed by a connection limit, by reason.",
		}, []string{"reason"}),
	}
}

// spareFiles is how many file descriptors to reserve for anything but connections of clients and
// to comets.
const spareFiles = 200

// defaultMaxConns returns how many client connections the limit on open files allows if each may need
// a connection to a comet, or 0 if there is no such limit.
func defaultMaxConns() int {
	files := openfiles.Limit()
	if files <= 0 {
		return 0
	}
	return max(files-spareFiles, files/2) / 2
}

// connSlot is one connection's share of the limit. It counts its holders and is freed by the last.
type connSlot struct {
	limiter *connLimiter
	auth    atomic.Pointer[connAuth] // nil unless the client has sent NTLM or Negotiate credentials
	refs    atomic.Int32
	id      uint32        // tells recent connections apart
	tarpit  tarpit.Client // tarpit state of the connection's client
	// isFreed is set when the slot was given to another connection while this one is still open.
	// This one then ends with its next answer.
	isFreed atomic.Bool

	// Guarded by connLimiter.mu.
	ip netip.Addr
}

// acquireSlot returns a slot for a connection, or the reason to refuse it. A perIP of 0 is unlimited.
func (l *connLimiter) acquireSlot(ip netip.Addr, most, perIP int) (*connSlot, Reason) {
	if most == 0 {
		most = l.defaultMax
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case perIP > 0 && l.byIP[ip] >= perIP:
		return nil, closedMaxConnsPerIP
	case most > 0 && l.open >= most:
		return nil, closedMaxConns
	}
	l.open++
	l.byIP[ip]++
	l.lastID++
	slot := &connSlot{limiter: l, id: l.lastID, ip: ip}
	slot.refs.Store(1)
	return slot, ""
}

// noteSessionLost records that the client has been answered that its session is lost.
func (s *connSlot) noteSessionLost(clientID string) {
	if s != nil {
		s.tarpit.RecordRefusal(clientID)
	}
}

// tarpitDelay returns how long to hold back the next poll of a session that noteSessionLost has recorded.
func (s *connSlot) tarpitDelay(clientID string) time.Duration {
	if s == nil {
		return 0
	}
	return s.tarpit.Delay(clientID)
}

// retain adds a holder. Call it before the current one leaves.
func (s *connSlot) retain() *connSlot {
	if s != nil {
		s.refs.Add(1)
	}
	return s
}

// free removes a holder. Each must call it once.
func (s *connSlot) free() {
	if s == nil || s.refs.Add(-1) != 0 {
		return
	}
	s.auth.Load().close()
	s.forceFree()
}

// forceFree frees the slot unless it already was.
func (s *connSlot) forceFree() {
	if s == nil || s.isFreed.Swap(true) {
		return
	}
	s.limiter.mu.Lock()
	defer s.limiter.mu.Unlock()
	s.limiter.open--
	s.limiter.byIP[s.ip]--
	if s.limiter.byIP[s.ip] == 0 {
		delete(s.limiter.byIP, s.ip)
	}
}

// setAddress counts the connection for the client address that a proxy has reported. It returns false if
// that address is at its limit.
func (s *connSlot) setAddress(ip netip.Addr, perIP int) bool {
	l := s.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	if s.isFreed.Load() {
		return true // it was evicted, and is no longer counted
	}
	if perIP > 0 && l.byIP[ip] >= perIP {
		return false
	}
	l.byIP[s.ip]--
	if l.byIP[s.ip] == 0 {
		delete(l.byIP, s.ip)
	}
	l.byIP[ip]++
	s.ip = ip
	return true
}

func (l *connLimiter) len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.open
}

// admitConn admits a new connection. It returns nil if it has closed the connection instead.
func (b *Balancer) admitConn(conn net.Conn) net.Conn {
	wrapped := b.clients.wrapConn(conn)
	c, ok := wrapped.(*clientConn)
	if !ok {
		return wrapped
	}
	conf := b.snapshot()
	ip := ipOf(conn.RemoteAddr())
	perIP := conf.MaxConnsPerIP
	if conf.proxies.IsTrusted(ip) {
		perIP = 0
	}
	ip = conf.addressKey(ip)
	slot, why := b.connLimiter.acquireSlot(ip, conf.MaxConns, perIP)
	if why == closedMaxConns && b.evictConns() {
		slot, why = b.connLimiter.acquireSlot(ip, conf.MaxConns, perIP)
	}
	if why == closedMaxConns && conf.MaxConns == 0 {
		b.shortages.report(shortage.Files)
	}
	if why != "" {
		b.connLimiter.closed.WithLabelValues(string(why)).Inc()
		conn.Close()
		return nil
	}
	c.slot = slot
	c.idleSince.Store(time.Now().UnixNano())
	return c
}

// evictionClass is a kind of connection that can be closed to make room for a new one.
type evictionClass uint8

const (
	// evictIdle: no complete request header has arrived for at least a second.
	evictIdle evictionClass = iota
	// evictWaiting: its request has waited for a comet or in a queue for at least a second. It is
	// answered at once. (With a shorter time, clients told to retry would only evict each other.)
	evictWaiting
	// evictNew: like evictIdle, but for less than a second. Its client may still be sending.
	evictNew
)

// evictionAge separates evictIdle from evictNew.
const evictionAge = time.Second

// evictConns closes the longest waiting connections of the first evictable kind that has any. It closes
// 1 % of all connections at a time, because finding them means looking at every one.
func (b *Balancer) evictConns() bool {
	some := max(1, b.connLimiter.len()/100)
	for kind := evictIdle; kind <= evictNew; kind++ {
		n := b.handshaking.evict(kind, some)
		n += b.fast.evict(kind, some-n)
		n += b.clients.evict(kind, some-n)
		if n > 0 {
			b.connLimiter.closed.WithLabelValues(string(closedEvicted)).Add(float64(n))
			return true
		}
	}
	return false
}

// evict closes up to n connections of a kind, the longest waiting first, and returns how many.
func (s *connSet) evict(kind evictionClass, n int) int {
	type candidate struct {
		conn  *clientConn
		since int64
	}
	var all []candidate
	now := time.Now().UnixNano()
	s.mu.Lock()
	for conn := range s.set {
		cc, ok := conn.(*clientConn)
		if !ok {
			continue
		}
		since := cc.idleSince.Load()
		if kind == evictWaiting {
			since = cc.waiter.Load().sinceNanos()
		}
		if since != 0 && (kind == evictNew) == (now-since < int64(evictionAge)) {
			all = append(all, candidate{cc, since})
		}
	}
	s.mu.Unlock()
	slices.SortFunc(all, func(a, b candidate) int { return cmp.Compare(a.since, b.since) })
	ended := 0
	for _, one := range all[:min(n, len(all))] {
		switch {
		case kind == evictWaiting:
			if one.conn.evictWaitingRequest() {
				ended++
			}
		case one.conn.idleSince.CompareAndSwap(one.since, 0): // else a request has come
			one.conn.forceClose()
			ended++
		}
	}
	return ended
}

var connectionsDesc = prometheus.NewDesc("halley_balancer_connections", "Open client connections.", nil, nil)

// Describe implements prometheus.Collector.
func (l *connLimiter) Describe(ch chan<- *prometheus.Desc) {
	ch <- connectionsDesc
	l.closed.Describe(ch)
}

// Collect implements prometheus.Collector.
func (l *connLimiter) Collect(ch chan<- prometheus.Metric) {
	ch <- prometheus.MustNewConstMetric(connectionsDesc, prometheus.GaugeValue, float64(l.len()))
	l.closed.Collect(ch)
}

// maxHandshakes limits concurrent connection handshakes. At the limit the oldest connection is closed:
// handshakes are quick, so it is probably silent.
const maxHandshakes = 2048

// handshakingConns tracks connections that are in the TLS handshake or still sending a PROXY header.
type handshakingConns struct {
	limit   int
	onEvict func() // called for each connection closed because of the limit

	mu sync.Mutex
	// Guarded by mu.
	order  list.List // of *clientConn, the oldest first
	closed bool      // closeAll was called
}

func newHandshakingConns(limit int, crowded func()) *handshakingConns {
	return &handshakingConns{limit: limit, onEvict: crowded}
}

// add tracks c until undo is called.
func (h *handshakingConns) add(c *clientConn) (undo func()) {
	h.mu.Lock()
	var oldest *clientConn
	if h.order.Len() >= h.limit {
		oldest = h.order.Remove(h.order.Front()).(*clientConn)
	}
	at := h.order.PushBack(c)
	over := h.closed
	h.mu.Unlock()
	if over {
		c.tcpConn.Close()
	}
	if oldest != nil {
		h.onEvict()
		oldest.tcpConn.Close()
	}
	return func() {
		h.mu.Lock()
		h.order.Remove(at) // does nothing when it was taken out
		h.mu.Unlock()
	}
}

// evict closes up to n stalled connections, the oldest first, and returns how many. It spares recent
// ones, or clients that arrive together would only evict each other.
func (h *handshakingConns) evict(kind evictionClass, n int) int {
	if kind != evictIdle {
		return 0
	}
	var stalled []*clientConn
	cutoff := time.Now().Add(-evictionAge).UnixNano()
	h.mu.Lock()
	for e := h.order.Front(); e != nil && len(stalled) < n; e = e.Next() {
		c := e.Value.(*clientConn)
		if since := c.idleSince.Load(); since != 0 && since <= cutoff && c.idleSince.CompareAndSwap(since, 0) {
			stalled = append(stalled, c)
		}
	}
	h.mu.Unlock()
	for _, c := range stalled {
		c.tcpConn.Close()
		c.slot.forceFree() // the new connection cannot wait for the handshake to fail
	}
	return len(stalled)
}

// closeAll closes all tracked connections, and any that are added later.
func (h *handshakingConns) closeAll() {
	h.mu.Lock()
	h.closed = true
	h.mu.Unlock()
	h.closeMatching(anyConn)
}

// closeMatching closes the connections that match the predicate.
func (h *handshakingConns) closeMatching(which func(net.Conn) bool) {
	h.mu.Lock()
	var some []*clientConn
	for e := h.order.Front(); e != nil; e = e.Next() {
		if c := e.Value.(*clientConn); which(c) {
			some = append(some, c)
		}
	}
	h.mu.Unlock()
	for _, c := range some {
		c.tcpConn.Close()
	}
}

func (h *handshakingConns) len() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.order.Len()
}
