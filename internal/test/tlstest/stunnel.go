package tlstest

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// stunnel speaks TLS with a server for clients that do not. It passes on what happens to a
// connection: its bytes, the end of either half, a reset. Each client keeps its address.
type stunnel struct {
	net.Listener
	tb     testing.TB
	to     string
	config *tls.Config
	all    sync.WaitGroup

	mu    sync.Mutex
	conns map[net.Conn]struct{} // nil: it has ended
}

// lingerTime is how long a client's input is still read and discarded after the server has gone.
const lingerTime = time.Second

// Stunnel starts a proxy from plain TCP to a TLS server, and returns its address. It ends with the test.
func Stunnel(t testing.TB, to string) string {
	t.Helper()
	s := &stunnel{tb: t, to: to, config: &tls.Config{InsecureSkipVerify: true}, conns: make(map[net.Conn]struct{})}
	s.Listener = testenv.Listen(t)
	s.all.Go(s.serve)
	t.Cleanup(s.stop)
	return s.Addr().String()
}

func (s *stunnel) stop() {
	s.Close()
	s.mu.Lock()
	conns := s.conns
	s.conns = nil
	s.mu.Unlock()
	for conn := range conns {
		conn.Close()
	}
	s.all.Wait()
}

// trackConn registers a connection for stop to close.
func (s *stunnel) trackConn(conn net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conns == nil {
		conn.Close()
		return
	}
	s.conns[conn] = struct{}{}
}

func (s *stunnel) untrackConn(conn net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, conn)
}

func (s *stunnel) serve() {
	for {
		client, err := s.Accept()
		if err != nil {
			return
		}
		s.trackConn(client)
		s.all.Go(func() {
			defer s.untrackConn(client)
			s.proxyConn(client.(testenv.Conn))
		})
	}
}

// errorRecorder remembers the error of the last read.
type errorRecorder struct {
	io.Reader
	err error
}

func (r *errorRecorder) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	r.err = err
	return n, err
}

func (s *stunnel) proxyConn(client testenv.Conn) {
	defer client.Close()
	from := client.RemoteAddr().(*net.TCPAddr).AddrPort().Addr().Unmap()
	under, err := testenv.DialerFrom(s.tb, from)(context.Background(), "tcp", s.to)
	if err != nil {
		resetConn(client)
		return
	}
	defer under.Close()
	s.trackConn(under)
	defer s.untrackConn(under)
	for _, conn := range []net.Conn{client, under} { // or much waits here when one side reads nothing
		if tcp, ok := conn.(*net.TCPConn); ok {
			_ = tcp.SetWriteBuffer(32 << 10)
		}
	}
	over := tls.Client(under, s.config)
	if over.Handshake() != nil {
		return
	}
	var both sync.WaitGroup
	both.Go(func() {
		said := &errorRecorder{Reader: client}
		if _, err := io.Copy(over, said); err != nil {
			if errors.Is(said.err, syscall.ECONNRESET) {
				resetConn(under)
			}
			client.SetReadDeadline(time.Now().Add(lingerTime))
			_, _ = io.Copy(io.Discard, client) // or the client is reset, and does not get its answer
			// A client that does not read either would never learn that the server has gone.
			client.SetWriteDeadline(time.Now().Add(5 * lingerTime))
			return
		}
		_ = over.CloseWrite()
		_ = under.(testenv.Conn).CloseWrite()
	})
	both.Go(func() {
		if _, err := io.Copy(client, over); err != nil {
			resetConn(client)
			resetConn(under)
			return
		}
		_ = client.CloseWrite()
	})
	both.Wait()
}

// resetConn closes a connection with a TCP reset.
func resetConn(conn net.Conn) {
	_ = conn.(testenv.Conn).SetLinger(0)
	_ = conn.Close()
}
