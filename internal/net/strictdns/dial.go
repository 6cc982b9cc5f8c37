package strictdns

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"time"
)

// lookupPatience is how long [Dial] waits for a lookup if it knows the name's last addresses. A query that is never
// answered would otherwise take all of the dial's time.
const lookupPatience = time.Second

// system serves all dials of the process, so that a name keeps its search domain when its user is replaced.
var system Resolver

// Dial is d.DialContext for TCP, with the package's rules for the name in address.
func Dial(ctx context.Context, d *net.Dialer, network, address string) (net.Conn, error) {
	return system.dial(ctx, d, network, address)
}

// DialFunc returns [Dial] in the form that an HTTP transport takes.
func DialFunc(d *net.Dialer) func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		return Dial(ctx, d, network, address)
	}
}

// SplitName returns an empty host if address needs no lookup, or is malformed. A dialer then reports what is wrong with it.
func SplitName(address string) (host string, port uint16) {
	host, portText, _ := net.SplitHostPort(address)
	number, err := strconv.ParseUint(portText, 10, 16)
	if _, notIP := netip.ParseAddr(host); err != nil || notIP == nil {
		return "", 0
	}
	return host, uint16(number)
}

func (r *Resolver) dial(ctx context.Context, d *net.Dialer, network, address string) (net.Conn, error) {
	host, port := SplitName(address)
	if host == "" {
		return d.DialContext(ctx, network, address)
	}
	if d.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, d.Timeout)
		defer cancel()
	}
	dial := func(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
		return d.DialContext(ctx, network, to.String())
	}
	l := r.joinLookup(host)
	first, err := r.await(ctx, host, l, lookupPatience, netip.Addr{})
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}

	// These addresses may stand in for a slow lookup. Unless they accept first, the dial turns to those of the lookup, if they differ.
	untilMoved, stop := context.WithCancel(ctx)
	defer stop()
	moved := make(chan []netip.Addr, 1)
	go func() {
		defer close(moved)
		select {
		case <-l.done:
			isNew := func(ip netip.Addr) bool { return !slices.Contains(first, ip) }
			if now := r.Known(host); slices.ContainsFunc(now, isNew) {
				moved <- now
				stop()
			}
		case <-untilMoved.Done():
		}
	}()
	conn, err := DialAddresses(untilMoved, first, port, dial)
	if _, isUnreachable := errors.AsType[*os.SyscallError](err); isUnreachable || (err != nil && untilMoved.Err() != nil) {
		if now := <-moved; now != nil {
			return DialAddresses(ctx, now, port, dial)
		}
	}
	return conn, err
}
