package upstream

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"syscall"
	"time"

	"github.com/halleycomet/halley/balancer/internal/shortage"
	"github.com/halleycomet/halley/internal/net/strictdns"
)

// dial makes a TCP connection to hostPort, of which a is the address. patience is that of [strictdns.Resolver.Resolve].
func (c *Connector) dial(ctx context.Context, hostPort string, a *address, patience time.Duration) (conn net.Conn, err error) {
	isNameOfSimulation := c.Host.Load() != nil && c.lookupIPAddr == nil
	if a.name == "" || isNameOfSimulation {
		err = c.trySources(func(bind bindFunc) (err error) {
			conn, err = c.dialBound(ctx, hostPort, bind)
			return err
		})
		return conn, err
	}
	all, err := a.resolve(ctx, patience)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	err = c.trySources(func(bind bindFunc) (err error) {
		conn, err = strictdns.DialAddresses(ctx, all, a.port, func(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
			return c.dialAndRemember(ctx, a, to, bind)
		})
		return err
	})
	return conn, err
}

// dialAndRemember dials one of the IP addresses of a name, and records the result.
func (c *Connector) dialAndRemember(ctx context.Context, a *address, to netip.AddrPort, bind bindFunc) (net.Conn, error) {
	conn, err := c.dialBound(ctx, to.String(), bind)
	switch {
	case err == nil:
		a.noteConnected(to)
	case errors.Is(err, syscall.ECONNREFUSED):
		a.noteRefused(to)
	}
	return conn, err
}

// dialBound dials addr from the source that bind chooses.
func (c *Connector) dialBound(ctx context.Context, addr string, bind bindFunc) (net.Conn, error) {
	if host := c.Host.Load(); host != nil {
		return (*host).DialContext(ctx, "tcp", addr)
	}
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
