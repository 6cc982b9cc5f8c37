package tlstest

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"syscall"
	"testing"
	"time"
)

// stunnel speaks TLS with a server for clients that do not. It passes on what happens to a
// connection: its bytes, the end of either half, a reset. Each client keeps its address.
type stunnel struct {
	net.Listener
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
	s := &stunnel{to: to, config: &tls.Config{InsecureSkipVerify: true}, conns: make(map[net.Conn]struct{})}
	var err error
	s.Listener, err = net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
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
			s.proxyConn(client.(*net.TCPConn))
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

func (s *stunnel) proxyConn(client *net.TCPConn) {
	defer client.Close()
	from := &net.TCPAddr{IP: client.RemoteAddr().(*net.TCPAddr).IP}
	under, err := (&net.Dialer{LocalAddr: from}).Dial("tcp", s.to)
	if err != nil {
		resetConn(client)
		return
	}
	defer under.Close()
	s.trackConn(under)
	defer s.untrackConn(under)
	for _, conn := range []net.Conn{client, under} { // or much waits here when one side reads nothing
		_ = conn.(*net.TCPConn).SetWriteBuffer(32 << 10)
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
		_ = under.(*net.TCPConn).CloseWrite()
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
	_ = conn.(*net.TCPConn).SetLinger(0)
	_ = conn.Close()
}
