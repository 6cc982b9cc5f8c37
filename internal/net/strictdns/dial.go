package strictdns

import (
	"context"
	"net"
	"net/netip"
	"strconv"
	"time"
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
	ips, err := r.addressesOf(ctx, host)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	return DialAddresses(ctx, WithPort(ips, uint16(port)), func(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
		return d.DialContext(ctx, network, to.String())
	})
}

// addressesOf looks a name up, and returns its last addresses if a query fails or is slow. A slow lookup goes on, and its
// result serves the dials that come later.
func (r *Resolver) addressesOf(ctx context.Context, host string) ([]net.IPAddr, error) {
	q := question{"ip", host}
	known := r.recall(q).addresses
	done := r.lookups.DoChan(host, func() (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), LookupTimeout)
		defer cancel()
		ips, err := r.LookupIPAddr(ctx, host)
		if !HasFailedQuery(err) {
			r.remember(q, func(m *memory) { m.addresses = ips })
		}
		return ips, err
	})
	var impatient <-chan time.Time
	if len(known) > 0 {
		impatient = time.After(lookupPatience)
	}
	select {
	case result := <-done:
		if len(known) > 0 && HasFailedQuery(result.Err) {
			return known, nil
		}
		return result.Val.([]net.IPAddr), result.Err
	case <-impatient:
		return known, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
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
