package tlstest

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"testing"
)

// Configs returns the configurations of a server and of a client that trusts it.
func Configs(t testing.TB) (server, client *tls.Config) {
	t.Helper()
	shared.Lock()
	defer shared.Unlock()
	if shared.server == nil {
		shared.server, shared.client = newConfigs(t)
	}
	return shared.server.Clone(), shared.client.Clone()
}

// shared has the originals of what Configs returns. Some tests open hundreds of connections, and keys are costly.
var shared struct {
	sync.Mutex
	server, client *tls.Config
}

func newConfigs(t testing.TB) (server, client *tls.Config) {
	t.Helper()
	authority := New(t)
	pair, err := tls.LoadX509KeyPair(authority.Pair(t, t.TempDir(), farFuture))
	if err != nil {
		t.Fatal(err)
	}
	pem, err := os.ReadFile(authority.File)
	if err != nil {
		t.Fatal(err)
	}
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(pem)
	return &tls.Config{Certificates: []tls.Certificate{pair}}, &tls.Config{RootCAs: trusted, ServerName: "localhost"}
}

// ErrTruncated is what a TLS connection over [Strict] reads if the stream ends without close_notify.
var ErrTruncated = errors.New("the stream ended without close_notify")

// Strict wraps the transport of a TLS connection, so that only close_notify reads as io.EOF. On its own,
// package tls also accepts a stream that simply ends between two records.
func Strict(conn net.Conn) net.Conn { return strictConn{conn} }

type strictConn struct{ net.Conn }

func (c strictConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if errors.Is(err, io.EOF) {
		err = ErrTruncated
	}
	return n, err
}
