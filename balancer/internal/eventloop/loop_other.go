//go:build !linux

package eventloop

import (
	"context"
	"crypto/tls"
	"net"
	"net/netip"
	"time"
)

// Loop takes no sockets on this system.
type Loop struct {
	posts    postQueue
	scratch  []byte
	began    time.Time
	now      time.Time
	timeouts []*Timeouts
}

func newLoop() *Loop { return new(Loop) }

func (l *Loop) run(ctx context.Context, started func()) error {
	started()
	<-ctx.Done()
	return nil
}

func (l *Loop) wake() {}

func (l *Loop) setAlarm(time.Duration) {}

// ConsistencyCheck finds nothing.
func (l *Loop) ConsistencyCheck() error { return nil }

// Adopt fails.
func (l *Loop) Adopt(*Socket, Conn, Handler) error { return ErrNoLoop }

// Dial fails.
func (l *Loop) Dial(*Socket, netip.AddrPort, func(uintptr, netip.Addr) error, Handler) error {
	return ErrNoLoop
}

// Socket is never open on this system.
type Socket struct {
	handler    Handler
	timeouts   *Timeouts
	prev, next *Socket
	due        time.Duration
}

// Loop is nil.
func (s *Socket) Loop() *Loop { return nil }

// Open is false.
func (s *Socket) Open() bool { return false }

// Err returns ErrNoLoop, as Dial does.
func (s *Socket) Err() error { return ErrNoLoop }

// Read fails.
func (s *Socket) Read([]byte) (int, error) { return 0, net.ErrClosed }

// Spend does nothing.
func (s *Socket) Spend(int) {}

// PushBack does nothing.
func (s *Socket) PushBack([]byte) {}

// TakeBack returns nothing.
func (s *Socket) TakeBack() []byte { return nil }

// Write fails.
func (s *Socket) Write([]byte) (int, error) { return 0, net.ErrClosed }

// MadeProgress is false.
func (s *Socket) MadeProgress() bool { return false }

// UseTLS does nothing.
func (s *Socket) UseTLS(*TLS) {}

// Quiet is false.
func (s *Socket) Quiet() bool { return false }

// Pending is false.
func (s *Socket) Pending() bool { return false }

// Control fails.
func (s *Socket) Control(func(fd uintptr)) error { return net.ErrClosed }

// CloseWrite fails.
func (s *Socket) CloseWrite() error { return net.ErrClosed }

// Close does nothing.
func (s *Socket) Close() {}

// Abort does nothing.
func (s *Socket) Abort() {}

// Release fails.
func (s *Socket) Release() (net.Conn, error) { return nil, net.ErrClosed }

// BareConn does not exist on this system.
type BareConn struct{ Conn }

// BareListener returns ln.
func BareListener(ln *net.TCPListener) net.Listener { return ln }

// ReleaseBare fails.
func (s *Socket) ReleaseBare() *BareConn { return nil }

// TLS is a connection that speaks TLS.
type TLS struct{ *tls.Conn }

// Server speaks TLS over conn, as its server.
func Server(conn net.Conn, config *tls.Config) *TLS { return &TLS{tls.Server(conn, config)} }

// Client speaks TLS over conn, as its client.
func Client(conn net.Conn, config *tls.Config) *TLS { return &TLS{tls.Client(conn, config)} }

// SetConn does nothing: no loop ever has the connection.
func (*TLS) SetConn(net.Conn) {}

// Written is 0, since this system counts no acknowledgements either.
func (*TLS) Written() uint64 { return 0 }

// CloseWriteTCP fails.
func (s *Socket) CloseWriteTCP() error { return net.ErrClosed }

// Peek fails.
func (s *Socket) Peek(int) ([]byte, error) { return nil, net.ErrClosed }
