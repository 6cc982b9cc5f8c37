package strictdns

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"time"
)

const (
	// fallbackDelay is the head start of the preferred IP family, and minAttempt the least time for one address. They are those of [net.Dialer].
	fallbackDelay = 300 * time.Millisecond
	minAttempt    = 2 * time.Second
)

type dialFunc = func(context.Context, netip.AddrPort) (net.Conn, error)

// DialAddresses does for a list of addresses what [net.Dialer] does only for a name (Happy Eyeballs). It dials the
// family of the first address, and also the other family once the first has failed or used up its head start. If both
// fail, the error is that of the first address.
func DialAddresses(ctx context.Context, all []netip.Addr, port uint16, dial dialFunc) (net.Conn, error) {
	var preferred, others []netip.AddrPort
	for _, ip := range all {
		if to := netip.AddrPortFrom(ip, port); ip.Is4() == all[0].Is4() {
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
	for i, to := range all {
		if err := ctx.Err(); err != nil {
			return nil, cmp.Or[error](first, &net.OpError{Op: "dial", Net: "tcp", Addr: net.TCPAddrFromAddrPort(to), Err: err})
		}
		conn, err := dialWithinShare(ctx, to, len(all)-i, dial)
		if err == nil {
			return conn, nil
		}
		first = cmp.Or(first, err)
	}
	return nil, first
}

// dialWithinShare leaves time for the addresses that follow, of which to is the first.
func dialWithinShare(ctx context.Context, to netip.AddrPort, addresses int, dial dialFunc) (net.Conn, error) {
	if deadline, ok := ctx.Deadline(); ok && addresses > 1 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, max(time.Until(deadline)/time.Duration(addresses), minAttempt))
		defer cancel()
	}
	return dial(ctx, to)
}
