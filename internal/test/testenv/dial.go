package testenv

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"testing"
)

// Conn is a TCP connection on either network.
type Conn interface {
	net.Conn
	CloseWrite() error
	SetLinger(sec int) error
}

// DialFunc is the type of the method DialContext of a net.Dialer.
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// Dialer returns the function that opens connections on the test's network.
func Dialer(tb testing.TB) DialFunc {
	if s := simulationOf(tb); s != nil {
		return s.localhost().DialContext
	}
	return new(net.Dialer).DialContext
}

// DialerFrom is like [Dialer] for connections that come from an address in 127.0.0.0/8. On real sockets, addresses other
// than 127.0.0.1 need [LoopbackRange].
func DialerFrom(tb testing.TB, source netip.Addr) DialFunc {
	if s := simulationOf(tb); s != nil {
		return func(ctx context.Context, _, address string) (net.Conn, error) {
			return s.localhost().DialFrom(ctx, source, address)
		}
	}
	return (&net.Dialer{LocalAddr: &net.TCPAddr{IP: source.AsSlice()}}).DialContext
}

// Dial opens a connection, which is closed when the test ends.
func Dial(tb testing.TB, addr string) Conn {
	tb.Helper()
	conn, err := Dialer(tb)(context.Background(), "tcp", addr)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { conn.Close() })
	return conn.(Conn)
}

// Transport returns a new HTTP transport on the test's network. Its idle connections are closed when the test ends.
func Transport(tb testing.TB) *http.Transport {
	transport := &http.Transport{DialContext: Dialer(tb)}
	tb.Cleanup(transport.CloseIdleConnections)
	return transport
}

// Client returns a new HTTP client with a [Transport].
func Client(tb testing.TB) *http.Client { return &http.Client{Transport: Transport(tb)} }

// TCPPair returns both ends of a real loopback connection, which is closed when the test ends.
func TCPPair(t testing.TB) (client, server *net.TCPConn) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	c, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	s, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close(); s.Close() })
	return c.(*net.TCPConn), s.(*net.TCPConn)
}
