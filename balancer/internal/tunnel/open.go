package tunnel

import (
	"net"
	"time"

	"github.com/halleycomet/halley/balancer/internal/eventloop"
	"github.com/halleycomet/halley/internal/net/tcpinfo"
)

// Sides are the two connections of a tunnel.
type Sides struct {
	Client, Comet net.Conn

	// The sockets underlying Client and Comet, for a loop to take over. If either is nil, goroutines carry
	// the tunnel.
	ClientSocket, CometSocket eventloop.Conn
	// The TLS connections over these sockets, or nil for plain TCP.
	ClientTLS, CometTLS *eventloop.TLS
	// Reattacher lets the client continue with another comet. If it is nil, the client's WebSocket ends with
	// the tunnel. It is used only if a loop carries the tunnel.
	Reattacher Reattacher
	// BarrierKey is the comet's key for moves if it has accepted the barrier, and otherwise empty.
	BarrierKey string

	// Release gives up Comet. It is called at the end.
	Release func()
	// OnAdopted is called when a loop has taken over both sockets; Client and Comet must no longer be used.
	// The function it returns replaces Release.
	OnAdopted func() (release func())
}

// Opening is a tunnel whose upgrade has been answered but which has not forwarded any bytes yet. CloseNow
// and CloseGracefully may already be called.
type Opening struct {
	*Tunnel
	sides Sides
}

// Open opens a tunnel. limit is how long a write to either side may make no progress.
func Open(sides Sides, limit time.Duration, owner Owner) *Opening {
	t := &Tunnel{opened: time.Now(), writeTimeout: limit, owner: owner, barrierKey: sides.BarrierKey, release: sides.Release}
	if sides.ClientTLS != nil {
		t.tail = tcpinfo.NewTail(sides.ClientTLS)
	} else {
		t.tail = tcpinfo.NewTail(sides.Client)
	}
	return &Opening{Tunnel: t, sides: sides}
}

// Abandon ends a tunnel that was never started.
func (o *Opening) Abandon() {
	o.sides.Client.Close()
	o.sides.Comet.Close()
	o.reportEnd()
}

// Preamble is what was read before the tunnel began, and is to be passed on first: the
// comet's answer to the upgrade, frames that followed it, and what the client sent early.
type Preamble struct{ Answer, Frames, Early []byte }

// Start runs the tunnel in a loop, or in goroutines if l is nil or cannot take the tunnel.
func (o *Opening) Start(l *eventloop.Loop, begun Preamble) {
	hasSockets := o.sides.ClientSocket != nil && o.sides.CometSocket != nil
	if l != nil && hasSockets && l.Post(func() { o.startIn(l, begun) }) {
		return
	}
	startGoroutines(o.Tunnel, o.sides.Client, o.sides.Comet, begun)
}

// startIn moves the tunnel into l, and runs in l's goroutine. If the system lacks the resources for
// that, it falls back to goroutines.
func (o *Opening) startIn(l *eventloop.Loop, begun Preamble) {
	t := &loopDriver{relay: relay{Tunnel: o.Tunnel, reattacher: o.sides.Reattacher}, loop: l}
	if l.Adopt(&t.comet, o.sides.CometSocket, t) != nil {
		startGoroutines(o.Tunnel, o.sides.Client, o.sides.Comet, begun)
		return
	}
	if l.Adopt(&t.client, o.sides.ClientSocket, t) != nil {
		conn, err := t.comet.Release()
		if err != nil {
			o.Abandon()
			return
		}
		if o.sides.CometTLS != nil {
			o.sides.CometTLS.SetConn(conn)
			conn = o.sides.CometTLS
		}
		startGoroutines(o.Tunnel, o.sides.Client, conn, begun)
		return
	}
	if o.sides.ClientTLS != nil {
		t.client.UseTLS(o.sides.ClientTLS)
	}
	if o.sides.CometTLS != nil {
		t.comet.UseTLS(o.sides.CometTLS)
	}
	// From here on, the tunnel holds only two descriptors and the fields of loopDriver.
	t.release = o.sides.OnAdopted()
	t.setDriver(t)
	t.start(begun)
}
