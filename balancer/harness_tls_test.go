package balancer

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// everythingOverTLS makes all clients of the suite connect over TLS.
var everythingOverTLS = os.Getenv("HALLEY_TEST_TLS") == "on"

// poolsAllocate is set if allocations grow with the bytes sent: TLS records and batches of writes have pooled buffers,
// and the race detector makes pools drop some.
const poolsAllocate = testenv.Race

// plainOnly marks tests that depend on a direct connection, or on the balancer's view of TLS.
func plainOnly(t *testing.T, why string) {
	t.Helper()
	if everythingOverTLS {
		t.Skip("over TLS ", why)
	}
}

// addCertificate gives a balancer a certificate. Call it before the balancer runs.
func addCertificate(t *testing.T, b *Balancer) {
	t.Helper()
	authority := tlstest.New(t)
	cert, key := authority.Pair(t, t.TempDir(), time.Now().Add(time.Hour))
	files := b.conf().TLS
	files.CertFiles, files.KeyFiles = []string{cert}, []string{key}
	var err error
	b.certs, err = newFrontendCerts(&files)
	if err != nil {
		t.Fatal(err)
	}
}

// ownAddr is the address at which the balancer itself listens.
func (r *testBalancer) ownAddr() string { return cmp.Or(r.behind, r.addr) }

// dialDirect opens a connection with no proxy in between, for tests that depend on the client's socket or
// on when its bytes arrive.
func (r *testBalancer) dialDirect() net.Conn {
	r.t.Helper()
	conn := testenv.Dial(r.t, r.ownAddr())
	return r.wrapTLS(conn)
}

// wrapTLS adds TLS to a connection to ownAddr, if the suite runs over TLS.
func (r *testBalancer) wrapTLS(conn net.Conn) net.Conn {
	r.t.Helper()
	if r.behind == "" {
		return conn
	}
	over := tls.Client(conn, &tls.Config{InsecureSkipVerify: true})
	if err := over.Handshake(); err != nil {
		r.t.Fatal(err)
	}
	return over
}

// serverTLS is that of a comet, for 127.0.0.1 and localhost.
func serverTLS(t *testing.T, authority *tlstest.Authority) *tls.Config {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(authority.Pair(t, t.TempDir(), time.Now().Add(time.Hour)))
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Config{Certificates: []tls.Certificate{pair}}
}

func newSecureComet(t *testing.T, name string, cfg *tls.Config, handler http.HandlerFunc) *fakeComet {
	t.Helper()
	c := &fakeComet{t: t, name: name, tls: cfg, tag: sticky.NewTag()}
	c.serve(handler)
	c.start(testenv.Addr(t))
	t.Cleanup(c.kill)
	return c
}

// resumes tells whether a client's session of TLS goes on from its last connection.
func (s *tlsBalancer) resumes(sessions tls.ClientSessionCache) bool {
	s.t.Helper()
	conn := s.open(func(c *tls.Config) { c.ClientSessionCache = sessions })
	defer conn.Close()
	// The ticket comes with what is read first.
	if got := sendAndReadAll(s.t, conn, "GET /x HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n"); got == "" {
		s.t.Fatal(io.ErrUnexpectedEOF)
	}
	return conn.ConnectionState().DidResume
}

// tlsBalancer is a balancer with a TLS listener, and the settings of its clients.
type tlsBalancer struct {
	*testBalancer
	authority *tlstest.Authority
	client    *tls.Config
	byServer  bool // nothing goes by the event loops
}

func (s *tlsBalancer) start(t *testing.T, cfg Config, comets ...*fakeComet) *tlsBalancer {
	t.Helper()
	pem, err := os.ReadFile(s.authority.File)
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	s.client = &tls.Config{RootCAs: roots, ServerName: "localhost"}
	if len(cfg.TLS.CertFiles) == 0 {
		cert, key := s.authority.Pair(t, t.TempDir(), time.Now().Add(time.Hour))
		cfg.TLS.CertFiles, cfg.TLS.KeyFiles = []string{cert}, []string{key}
	}
	for _, c := range comets {
		cfg.Comets = append(cfg.Comets, c.url())
	}
	b, err := New(cfg, nil)
	if err != nil {
		t.Fatal(err)
	}
	if s.byServer {
		b.fast = nil
	}
	s.testBalancer = startAt(t, b, true)
	s.until("ready", b.Ready)
	return s
}

// wrapClient adds TLS to an existing connection.
func (s *tlsBalancer) wrapClient(conn net.Conn) net.Conn { return tls.Client(conn, s.client) }

// connect opens a connection, with changes of the client's settings.
func (s *tlsBalancer) connect(change ...func(*tls.Config)) (*tls.Conn, error) {
	cfg := s.client.Clone()
	for _, c := range change {
		c(cfg)
	}
	if cfg.ServerName == "" {
		cfg.ServerName = "127.0.0.1"
	}
	conn := tls.Client(testenv.Dial(s.t, s.addr), cfg)
	conn.SetDeadline(time.Now().Add(20 * time.Second))
	if err := conn.Handshake(); err != nil {
		conn.Close()
		return nil, err
	}
	s.t.Cleanup(func() { conn.Close() })
	return conn, nil
}

func (s *tlsBalancer) open(change ...func(*tls.Config)) *tls.Conn {
	s.t.Helper()
	conn, err := s.connect(change...)
	if err != nil {
		s.t.Fatal(err)
	}
	return conn
}

func (s *tlsBalancer) handshakesEnded(why Reason) float64 {
	return metricValue(s.t, s.acceptMetrics.handshakes.WithLabelValues(string(why)))
}

// beginHandshake begins a handshake, which goes on when the gate is opened. It returns when
// the balancer has read the beginning.
func (s *tlsBalancer) beginHandshake(gate <-chan struct{}) (conn *tls.Conn, shook <-chan error) {
	s.t.Helper()
	before := s.beginHandshakeAs(func(c *clientConn) bool { return c.sentData.Load() })
	conn = tls.Client(gatedConn{s.connection(), gate}, s.client)
	conn.SetDeadline(time.Now().Add(20 * time.Second))
	done := make(chan error, 1)
	go func() { done <- conn.Handshake() }()
	s.until("it is in its handshake", func() bool {
		return s.beginHandshakeAs(func(c *clientConn) bool { return c.sentData.Load() }) == before+1
	})
	return conn, done
}

func (s *tlsBalancer) beginHandshakeAs(is func(*clientConn) bool) (n int) {
	s.handshaking.mu.Lock()
	defer s.handshaking.mu.Unlock()
	for e := s.handshaking.order.Front(); e != nil; e = e.Next() {
		if is(e.Value.(*clientConn)) {
			n++
		}
	}
	return n
}

// startOverTLS starts a tlsBalancer, and adds a certificate if the configuration has none.
func startOverTLS(t *testing.T, cfg Config, comets ...*fakeComet) *tlsBalancer {
	t.Helper()
	s := &tlsBalancer{authority: tlstest.New(t)}
	return s.start(t, cfg, comets...)
}
