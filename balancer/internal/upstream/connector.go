package upstream

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync/atomic"
	"syscall"

	"github.com/halleycomet/halley/balancer/internal/eventloop"
	"github.com/halleycomet/halley/balancer/internal/shortage"
	"github.com/halleycomet/halley/internal/files/tlsfiles"
	"github.com/halleycomet/halley/internal/net/seam"
)

// Connector makes the connections to comets.
type Connector struct {
	TLS     *tlsfiles.Dialer
	Proxy   ProxyVersion   // the PROXY header that starts each connection
	Sources func() Sources // returns the current ones; may be nil

	turn atomic.Uint64             // chooses the source of the next dial
	Host atomic.Pointer[seam.Host] // dials in place of the kernel; nil except in tests
}

// Opened is a new connection to a comet, with the state needed to tell later whether a request may have
// arrived.
type Opened struct {
	Conn    net.Conn
	sock    syscall.RawConn // the underlying socket, or nil
	counter *countingConn   // nil without TLS
	acked   uint64          // what was acknowledged before anything was written; 0: that is not known
	sent    uint64          // bytes written so far, without TLS
}

// Open dials addr, sends the PROXY header if one is configured, and runs the TLS handshake if certName is
// set. ctx bounds the whole operation.
func (c *Connector) Open(ctx context.Context, addr, certName string, from Origin) (o Opened, err error) {
	conn, err := c.dial(ctx, addr)
	if err != nil {
		return o, err
	}
	o.Conn = conn
	if sys, ok := conn.(syscall.Conn); ok {
		o.sock, err = sys.SyscallConn()
		if err == nil {
			o.acked, _ = Acked(o.sock)
		}
	}
	if c.Proxy != ProxyOff {
		o.sent, err = writeProxyHeader(conn, c.Proxy, from)
		if err != nil {
			conn.Close()
			return o, fmt.Errorf("PROXY header to %s: %w", addr, err)
		}
	}
	if certName == "" {
		return o, nil
	}
	o.counter = &countingConn{Conn: conn}
	o.counter.written.Store(o.sent)
	over := eventloop.Client(o.counter, c.TLS.Config(certName))
	if err := over.HandshakeContext(ctx); err != nil {
		conn.Close()
		return o, &tlsHandshakeError{addr, err}
	}
	o.Conn = over
	return o, nil
}

func (c *Connector) dial(ctx context.Context, addr string) (net.Conn, error) {
	if host := c.Host.Load(); host != nil {
		return (*host).DialContext(ctx, "tcp", addr)
	}
	var conn net.Conn
	err := c.trySources(func(bind bindFunc) (err error) {
		conn, err = dialBound(ctx, addr, bind)
		return err
	})
	return conn, err
}

// dialBound dials addr, and calls bind for each address of it that is tried.
func dialBound(ctx context.Context, addr string, bind bindFunc) (net.Conn, error) {
	d := net.Dialer{Control: func(_, resolved string, raw syscall.RawConn) (failed error) {
		to, _ := netip.ParseAddrPort(resolved) // the dialer has formatted it
		err := raw.Control(func(fd uintptr) { failed = bind(fd, to.Addr()) })
		return errors.Join(err, failed)
	}}
	conn, err := d.DialContext(ctx, "tcp", addr)
	if op, ok := errors.AsType[*net.OpError](err); ok {
		if to, ok := op.Addr.(*net.TCPAddr); ok {
			err = shortage.ClarifyDial(err, to.AddrPort())
		}
	}
	return conn, err
}

// tlsHandshakeError means that the TCP connection succeeded but the TLS handshake failed.
type tlsHandshakeError struct {
	addr string
	err  error
}

func (e *tlsHandshakeError) Error() string { return "TLS with " + e.addr + ": " + e.err.Error() }
func (e *tlsHandshakeError) Unwrap() error { return e.err }

// countingConn is the transport under a TLS connection to a comet. It counts the bytes given to the kernel,
// because TCP acknowledges those rather than the plaintext. A comet that did not get a request's whole
// first record has read none of the request.
type countingConn struct {
	net.Conn
	written atomic.Uint64
}

func (c *countingConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	c.written.Add(uint64(n))
	return n, err
}

// NetConn returns the connection that c writes to.
func (c *countingConn) NetConn() net.Conn { return c.Conn }
