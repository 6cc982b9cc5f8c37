package crowd

import (
	"context"
	"net"
	"net/netip"
	"net/url"
)

// MaxClients bounds how many clients there can be, by the addresses of 127.0.0.0/8 that are used.
const MaxClients = 1 << 20

// SourceAddr returns a client's own address. It is nil if the server is on another machine, or the system has only one
// loopback address.
func (d *Dialer) SourceAddr(client int) net.Addr {
	if !d.spreadSources {
		return nil
	}
	return net.TCPAddrFromAddrPort(netip.AddrPortFrom(localAddress(client), 0))
}

// canSpreadSources says whether clients of a host may have addresses of their own: the host resolves to IPv4
// loopback, and the system has all of 127.0.0.0/8, as Linux does.
func canSpreadSources(ctx context.Context, u *url.URL) bool {
	addrs, err := net.DefaultResolver.LookupNetIP(ctx, "ip4", u.Hostname())
	if err != nil {
		return false
	}
	for _, a := range addrs {
		if !a.Unmap().IsLoopback() {
			return false
		}
	}
	probe, err := (&net.ListenConfig{}).Listen(ctx, "tcp", net.JoinHostPort(localAddress(MaxClients-1).String(), "0"))
	if err != nil {
		return false
	}
	probe.Close()
	return len(addrs) > 0
}

// localAddress returns the source address of client n, for up to MaxClients clients. Addresses start at
// 127.1.0.1 and never end in 0 or 255.
func localAddress(n int) netip.Addr {
	last, n := n%254+1, n/254
	return netip.AddrFrom4([4]byte{127, byte(1 + n>>8), byte(n), byte(last)})
}
