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

	"golang.org/x/sync/singleflight"
)

const (
	// lookupPatience is how long a dial waits for a lookup if it knows the name's last addresses. A query that is never
	// answered would otherwise take all of the dial's time.
	lookupPatience = time.Second
	// LookupTimeout leaves the system's resolver time to give up on two name servers and ask a third.
	LookupTimeout = 15 * time.Second
)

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

func (r *Resolver) dial(ctx context.Context, d *net.Dialer, network, address string) (net.Conn, error) {
	host, portText, _ := net.SplitHostPort(address)
	port, err := strconv.ParseUint(portText, 10, 16)
	if _, notIP := netip.ParseAddr(host); err != nil || host == "" || notIP == nil {
		return d.DialContext(ctx, network, address) // It needs no lookup, or reports what is wrong with the address.
	}
	if d.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, d.Timeout)
		defer cancel()
	}
	dial := func(ctx context.Context, ips []net.IPAddr) (net.Conn, error) {
		return DialAddresses(ctx, WithPort(ips, uint16(port)), func(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
			return d.DialContext(ctx, network, to.String())
		})
	}
	last := r.recall(question{"ip", host}).addresses
	lookup := r.lookups.DoChan(host, func() (any, error) { return r.updateAddresses(context.WithoutCancel(ctx), host) })
	var impatient <-chan time.Time
	if len(last) > 0 {
		impatient = time.After(lookupPatience)
	}
	select {
	case result := <-lookup:
		if err = result.Err; err == nil {
			return dial(ctx, result.Val.([]net.IPAddr))
		}
	case <-impatient:
		return dialDuringLookup(ctx, last, lookup, dial)
	case <-ctx.Done():
		err = ctx.Err()
	}
	return nil, &net.OpError{Op: "dial", Net: network, Err: err}
}

// dialDuringLookup dials a name's last addresses. Unless they accept first, it turns to those of the slow lookup, if they differ.
func dialDuringLookup(
	ctx context.Context, last []net.IPAddr, lookup <-chan singleflight.Result, dial func(context.Context, []net.IPAddr) (net.Conn, error),
) (net.Conn, error) {
	untilMoved, stop := context.WithCancel(ctx)
	defer stop()
	moved := make(chan []net.IPAddr, 1)
	go func() {
		defer close(moved)
		select {
		case result := <-lookup:
			isNew := func(ip net.IPAddr) bool {
				return !slices.ContainsFunc(last, func(old net.IPAddr) bool { return old.IP.Equal(ip.IP) })
			}
			if ips := result.Val.([]net.IPAddr); slices.ContainsFunc(ips, isNew) {
				moved <- ips
				stop()
			}
		case <-untilMoved.Done():
		}
	}()
	conn, err := dial(untilMoved, last)
	if _, isUnreachable := errors.AsType[*os.SyscallError](err); isUnreachable || (err != nil && untilMoved.Err() != nil) {
		if ips := <-moved; ips != nil {
			return dial(ctx, ips)
		}
	}
	return conn, err
}

// updateAddresses looks a name up for its dials, and remembers the result. If a query fails, the last addresses stand in for it.
func (r *Resolver) updateAddresses(ctx context.Context, host string) ([]net.IPAddr, error) {
	q := question{"ip", host}
	ips, err := lookUpInTime(ctx, r.LookupIPAddr, host)
	if known := r.recall(q); HasFailedQuery(err) && len(known.addresses) > 0 {
		// The other query may still work, and show that the host has moved. The full name leads to no stranger.
		partial, _ := lookUpInTime(ctx, r.base().LookupIPAddr, known.fullName)
		ips, err = withMissingFamily(partial, known.addresses), nil
	}
	r.remember(q, func(m *memory) { m.addresses = ips })
	return ips, err
}

func lookUpInTime(ctx context.Context, ask func(context.Context, string) ([]net.IPAddr, error), name string) ([]net.IPAddr, error) {
	ctx, cancel := context.WithTimeout(ctx, LookupTimeout)
	defer cancel()
	return ask(ctx, name)
}

// withMissingFamily completes a partial answer with the last addresses of each IP family that it lacks.
func withMissingFamily(partial, last []net.IPAddr) []net.IPAddr {
	all := slices.Clone(partial)
	for _, old := range last {
		if !slices.ContainsFunc(partial, func(ip net.IPAddr) bool { return (ip.IP.To4() == nil) == (old.IP.To4() == nil) }) {
			all = append(all, old)
		}
	}
	return all
}

// WithPort returns the results of a lookup as addresses to dial.
func WithPort(ips []net.IPAddr, port uint16) (all []netip.AddrPort) {
	for _, ip := range ips {
		if addr, ok := netip.AddrFromSlice(ip.IP); ok {
			all = append(all, netip.AddrPortFrom(addr.Unmap().WithZone(ip.Zone), port))
		}
	}
	return all
}
