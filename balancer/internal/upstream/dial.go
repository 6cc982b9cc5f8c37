package upstream

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"syscall"
	"time"

	"github.com/halleycomet/halley/balancer/internal/shortage"
)

// fallbackDelay is the head start of the preferred IP family. It is that of [net.Dialer].
const fallbackDelay = 300 * time.Millisecond

// dial makes a TCP connection to hostPort, of which a is the address. patience is that of [Connector.resolve].
func (c *Connector) dial(ctx context.Context, hostPort string, a *address, patience time.Duration) (conn net.Conn, err error) {
	isNameOfSimulation := c.Host.Load() != nil && c.lookupIPAddr == nil
	if a.name == "" || isNameOfSimulation {
		err = c.trySources(func(bind bindFunc) (err error) {
			conn, err = c.dialBound(ctx, hostPort, bind)
			return err
		})
		return conn, err
	}
	all, err := c.resolve(ctx, a, patience)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	err = c.trySources(func(bind bindFunc) (err error) {
		conn, err = dialBothFamilies(ctx, all, func(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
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

type dialFunc = func(context.Context, netip.AddrPort) (net.Conn, error)

// dialBothFamilies does for a list of addresses what [net.Dialer] does only for a name (Happy Eyeballs). It dials the
// family of the first address, and also the other family once the first has failed or used up its head start. If both
// fail, the error is that of the first address.
func dialBothFamilies(ctx context.Context, all []netip.AddrPort, dial dialFunc) (net.Conn, error) {
	var preferred, others []netip.AddrPort
	for _, to := range all {
		if to.Addr().Is4() == all[0].Addr().Is4() {
			preferred = append(preferred, to)
		} else {
			others = append(others, to)
		}
	}
	if len(others) == 0 {
		return dialInOrder(ctx, preferred, dial)
	}
	ctx, stopBoth := context.WithCancel(ctx)
	defer stopBoth()
	headStart, endHeadStart := context.WithTimeout(ctx, fallbackDelay)
	defer endHeadStart()
	fallback := make(chan net.Conn, 1) // gets nil if the other family fails
	go func() {
		<-headStart.Done()
		conn, err := dialInOrder(ctx, others, dial)
		if err == nil {
			stopBoth()
		}
		fallback <- conn
	}()
	conn, err := dialInOrder(ctx, preferred, dial)
	if err == nil {
		stopBoth()
		if spare := <-fallback; spare != nil {
			spare.Close()
		}
		return conn, nil
	}
	endHeadStart()
	if conn := <-fallback; conn != nil {
		return conn, nil
	}
	return nil, err
}

// dialInOrder dials one address after the other. If all fail, the error is that of the first.
func dialInOrder(ctx context.Context, all []netip.AddrPort, dial dialFunc) (net.Conn, error) {
	var first error
	for _, to := range all {
		if err := ctx.Err(); err != nil {
			return nil, cmp.Or[error](first, &net.OpError{Op: "dial", Net: "tcp", Addr: net.TCPAddrFromAddrPort(to), Err: err})
		}
		conn, err := dial(ctx, to)
		if err == nil {
			return conn, nil
		}
		first = cmp.Or(first, err)
	}
	return nil, first
}
