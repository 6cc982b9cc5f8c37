package balancer

import (
	"net"
	"sync/atomic"
	"time"

	"github.com/halleycomet/halley/balancer/internal/arrival"
	"github.com/halleycomet/halley/balancer/internal/dialogue"
	"github.com/halleycomet/halley/balancer/internal/eventloop"
	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/tunnel"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/internal/net/contain"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/valyala/fasthttp"
)

// startBy is how soon after an upgrade the tunnel must start. It is needed because fasthttp never hands
// over a connection that breaks at that moment.
const startBy = 10 * time.Second

// openTunnel takes over the client's connection. The tunnel is registered before it starts, so it is
// shut even if the comet goes down in between.
func (b *Balancer) openTunnel(ctx *fasthttp.RequestCtx, rq *request, w *upstream.Conn, d fleet.Decision, answer, frames []byte, end func()) {
	w.Conn.SetDeadline(time.Time{})
	owner := b.ownerOf(rq, d, clientOf(ctx.Conn()), end)
	sides := b.sides(ctx.Conn(), w)
	if s := b.joins(rq, owner, answer); s != nil {
		sides.Mover, owner.talk = s, &s.talk
	}
	owner.noteMovable(rq, d)
	if rq.waits.socket != nil {
		answer = nil // the client already got an upgrade answer from its first comet
	}
	t := tunnel.Open(sides, b.conf().Limits.WriteTimeout, owner)
	set := backendOf(d.Comet).tunnels
	b.tunnels.Add(t.Tunnel)
	set.Add(t.Tunnel)
	b.metrics.tunnels.Inc()
	if !d.Comet.Current().Lives() {
		t.Shut(tunnel.CometDown)
	}
	abandon := time.AfterFunc(startBy, t.Abandon)
	ctx.HijackSetNoResponse(true)
	ctx.Hijack(func(conn net.Conn) {
		if abandon.Stop() {
			t.Start(b.loops, tunnel.Begun{Answer: answer, Frames: frames, Early: buffered(conn)})
		}
	})
}

// sides are the two connections of a tunnel that begins on w.
func (b *Balancer) sides(client net.Conn, w *upstream.Conn) tunnel.Sides {
	s := tunnel.Sides{Client: client, Comet: w.Conn, Release: w.Close}
	if w.Upload == nil {
		s.ClientSocket, s.CometSocket = plainTCP(client), socketBelow(w.Conn)
		s.CometTLS, _ = w.Conn.(*eventloop.TLS)
	}
	c := clientOf(client)
	if c != nil && c.over != nil && w.Upload == nil {
		s.ClientSocket, s.ClientTLS = c.TCPConn, c.over.TLS
	}
	s.Taken = func() func() {
		if c != nil {
			b.clients.remove(c)
		}
		return w.Pool.Left
	}
	return s
}

// tunnelOwner implements tunnel.Owner. It keeps only the request details needed for the final record.
type tunnelOwner struct {
	b      *Balancer
	comet  *fleet.Comet
	passed prometheus.Counter
	slot   *connSlot // the client connection's slot
	end    func()
	talk   *dialogue.Dialogue // nil if the WebSocket is not read
	left   bool               // the WebSocket continues without the comet
	// mayPoll is set while the client uses a session without having sent a handshake or a connect in this tunnel.
	mayPoll atomic.Bool

	client arrival.Client

	// for a rebalancing
	browser   key
	fixed     atomic.Bool // its client cannot be sent to a comet of the balancer's choice
	inSession atomic.Bool // as far as talk shows
	bayeux    bool

	// for the record at the end
	reason Reason
	began  time.Time
	waited time.Duration
	of     describer
}

// ownerOf returns the owner for a new tunnel.
func (b *Balancer) ownerOf(rq *request, d fleet.Decision, client *clientConn, end func()) *tunnelOwner {
	o := &tunnelOwner{
		b: b, comet: d.Comet, passed: backendOf(d.Comet.Current()).counts.passed, end: end, client: b.identifyClient(rq),
		reason: d.Reason, began: rq.rec.began, waited: rq.rec.waited, of: b.describeNow(rq),
	}
	if client != nil {
		o.slot = client.slot.hold()
	}
	return o
}

// hasClient reports whether the tunnel carries a Bayeux session. Anybody can open one that does not.
func (o *tunnelOwner) hasClient() bool { return o.bayeux && (o.talk == nil || o.inSession.Load()) }

// noteDeparture tells a drain that the tunnel is about to be closed, if a handshake is to follow.
func (o *tunnelOwner) noteDeparture(dr *drain) {
	if o.hasClient() && !o.b.sharesSessions(o.comet) {
		dr.noteDeparture(o.client)
	}
}

// Count counts messages.
func (o *tunnelOwner) Count(messages int) { o.passed.Add(float64(messages)) }

// Refuse answers a message that the client sends after its comet was sent a close frame.
func (o *tunnelOwner) Refuse(message []byte) []byte { return refuseLast(message, o.talk) }

// Panicked reports a panic in a parser.
func (o *tunnelOwner) Panicked(p *contain.Panic) { o.b.panics.report(p) }

// Ended records the tunnel.
func (o *tunnelOwner) Ended(t *tunnel.Tunnel, why tunnel.End) {
	in, out := t.Passed()
	o.b.finish(&record{
		began: o.began, comet: o.comet, reason: o.reason, kind: recordTunnel, status: fasthttp.StatusSwitchingProtocols,
		waited: o.waited, in: in, out: out, end: why,
	}, o.of)
	if why != tunnel.None && !o.left {
		o.b.metrics.closed.WithLabelValues(why.String()).Inc()
	}
	o.b.metrics.tunnels.Dec()
	o.end()
	o.slot.leave()
	// Remove last: shutdown waits for the sets to empty, and everything must be counted by then.
	backendOf(o.comet).tunnels.Remove(t)
	o.b.tunnels.Remove(t)
}

// plainTCP returns the socket of conn, or nil if conn adds a layer such as TLS.
func plainTCP(conn net.Conn) *net.TCPConn {
	switch c := conn.(type) {
	case *net.TCPConn:
		return c
	case *clientConn:
		return c.TCPConn
	}
	return nil
}

// socketBelow returns the socket of a connection to a comet, with or without TLS, or nil if it has none.
func socketBelow(conn net.Conn) *net.TCPConn {
	if layer, ok := conn.(interface{ NetConn() net.Conn }); ok {
		return socketBelow(layer.NetConn())
	}
	return plainTCP(conn)
}

// unwrap returns the connection underlying a hijacked one. fasthttp's wrapper holds the request reader,
// whose buffer would otherwise live as long as the tunnel.
func unwrap(conn net.Conn) net.Conn {
	if h, ok := conn.(interface{ UnsafeConn() net.Conn }); ok {
		return h.UnsafeConn()
	}
	return conn
}

// buffered returns the bytes that the wrapper of a hijacked connection has read beyond the request. A
// deadline in the past prevents new reads from the socket.
func buffered(conn net.Conn) []byte {
	raw := unwrap(conn)
	if raw == conn || raw.SetReadDeadline(upstream.Past) != nil {
		return nil
	}
	defer raw.SetReadDeadline(time.Time{})
	var all []byte
	buf := make([]byte, 512)
	for {
		n, err := conn.Read(buf)
		all = append(all, buf[:n]...)
		if err != nil {
			return all
		}
	}
}
