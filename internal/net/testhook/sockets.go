package testhook

import (
	"context"
	"net"
)

// Listen listens for TCP connections on the host of ctx.
func Listen(ctx context.Context, address string) (net.Listener, error) {
	if host := HostOf(ctx); host != nil {
		return host.Listen(address)
	}
	return net.Listen("tcp", address)
}

// Dial is d.DialContext on the host of ctx. A simulated host uses only the Timeout and the LocalAddr of d.
func Dial(ctx context.Context, d *net.Dialer, network, address string) (net.Conn, error) {
	host := HostOf(ctx)
	if host == nil {
		return d.DialContext(ctx, network, address)
	}
	if d.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, d.Timeout)
		defer cancel()
	}
	if source, ok := d.LocalAddr.(*net.TCPAddr); ok {
		return host.DialFrom(ctx, source.AddrPort().Addr().Unmap(), address)
	}
	return host.DialContext(ctx, network, address)
}

// DialFunc returns the value for an optional field such as the DialContext of an http.Transport. It is nil for the real
// machine, because net/http does not try HTTP/2 once that field is set.
func DialFunc(ctx context.Context) func(ctx context.Context, network, address string) (net.Conn, error) {
	if host := HostOf(ctx); host != nil {
		return host.DialContext
	}
	return nil
}
