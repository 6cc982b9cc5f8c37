//go:build !linux

package netpoll

import (
	"context"
	"crypto/tls"
	"net"
)

// Poller parks nothing on this system.
type Poller struct{}

// New makes a Poller.
func New() *Poller { return &Poller{} }

// Run waits for the end of ctx.
func (*Poller) Run(ctx context.Context) error {
	<-ctx.Done()
	return nil
}

// Watch never calls gone.
func (*Poller) Watch(net.Conn, func()) (cancel func()) { return func() {} }

// ConsistencyCheck finds nothing: there is no state.
func (*Poller) ConsistencyCheck() error { return nil }

// Conn always returns false.
func (*Poller) Conn(net.Conn) (*Conn, bool) { return nil, false }

// Conn is never made on this system.
type Conn struct{}

// Arm is never called.
func (*Conn) Arm(Events, Handler) {}

// Disarm is never called.
func (*Conn) Disarm() bool { return false }

// PeerClosed is never called.
func (*Conn) PeerClosed() bool { return false }

// TryRead is never called.
func (*Conn) TryRead([]byte) (int, error) { return 0, ErrAgain }

// TryWrite is never called.
func (*Conn) TryWrite([]byte) (int, error) { return 0, ErrAgain }

// TLS is never made on this system.
type TLS struct{ *tls.Conn }

// Server speaks TLS over conn.
func Server(conn net.Conn, config *tls.Config) net.Conn { return tls.Server(conn, config) }

// Read is conn.Read on this system.
func Read(conn net.Conn, p []byte) (int, error) { return conn.Read(p) }

// Write is conn.Write on this system.
func Write(conn net.Conn, p []byte) (int, error) { return conn.Write(p) }

// WasReset always returns false on this system.
func WasReset(net.Conn) bool { return false }
