package park

import (
	"net"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/halleycomet/halley/internal/net/netpoll"
)

// listener accepts connections that can be parked.
type listener struct {
	net.Listener
	// fixed after construction
	pool        *Pool
	server      *fasthttp.Server
	idleTimeout time.Duration // 0: none
}

// Listener prepares an HTTP server, and the listener that it is to serve: connections
// between two requests then wait without a goroutine and without buffers, and handlers
// can park them (see [Conn.Park]). It is to be called before the server serves. What
// must hold:
//
//   - The server's settings must not change afterwards. ConnState is replaced by a hook that
//     also calls the previous one.
//   - Only TCP and Unix sockets are parked, plain or from [netpoll.NewTLSListener], on Linux,
//     while the poller's Run runs. With MaxConnsPerIP nothing is parked, since fasthttp
//     then counts the connections that it closes.
//   - A connection's request count restarts (see MaxRequestsPerConn) after it has been
//     idle for a while.
//   - A handler that waits without parking the connection says so by [Conn.Blocking].
func (p *Pool) Listener(server *fasthttp.Server, ln net.Listener) net.Listener {
	if server.MaxConnsPerIP > 0 {
		return ln
	}
	l := &listener{Listener: ln, pool: p, server: server, idleTimeout: server.IdleTimeout}
	if l.idleTimeout == 0 {
		l.idleTimeout = server.ReadTimeout // as in fasthttp
	}
	former := server.ConnState
	server.ConnState = func(conn net.Conn, state fasthttp.ConnState) {
		if c := connOf(conn); c != nil {
			c.stateChanged(state)
		}
		if former != nil {
			former(conn, state)
		}
	}
	return l
}

// Accept wraps what can be parked.
func (l *listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	switch conn.(type) {
	case *net.TCPConn, *net.UnixConn, *netpoll.TLS:
		if !l.pool.closing.Load() {
			return (&Conn{Conn: conn, listener: l, fresh: true}).forServer(), err
		}
	}
	return conn, err
}
