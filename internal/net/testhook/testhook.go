// Package testhook is where tests reach into the product from other packages, without a place in its public API. It lets
// them replace the kernel's network (see internal/test/memnet), and call the consistency checks. Outside of tests,
// the programs use neither.
package testhook

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"reflect"
)

// Host is a machine on a simulated network. Addresses are "host:port".
type Host interface {
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
	// DialFrom opens a TCP connection from one of the host's loopback addresses.
	DialFrom(ctx context.Context, source netip.Addr, address string) (net.Conn, error)
	Listen(address string) (net.Listener, error)
	ListenPacket(address string) (net.PacketConn, error)
}

// Conn is a connection of a [Host]. It answers what is otherwise asked of the kernel.
type Conn interface {
	// OnHangup calls f in a goroutine of its own once the peer has stopped sending, unless cancel is called first.
	OnHangup(f func()) (cancel func())
	// WasReset reports whether the peer has reset the connection.
	WasReset() bool
}

type hostKey struct{}

// WithHost returns a context for a command, or for the Run and Serve methods of a balancer, a comet or a cluster. They
// then open their sockets on h, and wait for them in goroutines: a goroutine that waits for epoll would keep the clock
// of testing/synctest from advancing.
func WithHost(ctx context.Context, h Host) context.Context {
	return context.WithValue(ctx, hostKey{}, h)
}

// HostOf returns the host of [WithHost], or nil for the real machine.
func HostOf(ctx context.Context) Host {
	h, _ := ctx.Value(hostKey{}).(Host)
	return h
}

// checks is written only while packages are initialised.
var checks = make(map[reflect.Type]func(any) error)

// RegisterCheck makes the consistency check of a type available to [Check]. Call it from init.
func RegisterCheck[T any](check func(T) error) {
	checks[reflect.TypeFor[T]()] = func(part any) error { return check(part.(T)) }
}

// Check runs the consistency check of part.
func Check(part any) error {
	check := checks[reflect.TypeOf(part)]
	if check == nil {
		return fmt.Errorf("testhook: %T has no consistency check", part)
	}
	return check(part)
}
