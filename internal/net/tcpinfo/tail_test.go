package tcpinfo

import (
	"crypto/tls"
	"net"
	"testing"

	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

// meteredConn counts the bytes that are written to it.
type meteredConn struct {
	net.Conn
	written int
}

func (c *meteredConn) Write(p []byte) (int, error) {
	c.written += len(p)
	return c.Conn.Write(p)
}

func TestTailIsExactOverTLS(t *testing.T) {
	t.Parallel()
	for name, suites := range map[string][]uint16{
		"TLS 1.3":  nil,
		"AES-GCM":  {tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256},
		"ChaCha20": {tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256, tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			serverConfig, clientConfig := tlstest.Configs(t)
			if suites != nil {
				serverConfig.MinVersion, serverConfig.MaxVersion, serverConfig.CipherSuites = tls.VersionTLS12, tls.VersionTLS12, suites
			}
			near, far := testenv.TCPPair(t)
			wire := &meteredConn{Conn: near}
			conn := tls.Server(wire, serverConfig)
			go tls.Client(far, clientConfig).Handshake()
			if err := conn.Handshake(); err != nil {
				t.Fatal(err)
			}
			tail := NewTail(conn)
			wire.written = 1 // This is the FIN.
			for range 10 {
				n, _ := conn.Write([]byte("reply"))
				tail.Add(n)
			}
			conn.CloseWrite()
			if !tail.Covers(wire.written) || tail.Covers(wire.written+1) {
				t.Errorf("the tail is %+v, and should cover exactly %d bytes", tail, wire.written)
			}
		})
	}
}
