package client

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"log"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// secureFake is a fake behind https.
func secureFake(t *testing.T) (f *fake, srv *httptest.Server) {
	t.Helper()
	f = newFake(t)
	srv = testenv.Unstarted(t, f)
	srv.Config.ErrorLog = log.New(io.Discard, "", 0) // it tells of refused handshakes
	srv.StartTLS()
	return f, srv
}

func TestTLS(t *testing.T) {
	for _, transport := range []Transport{WebSocket, LongPolling} {
		for _, scheme := range []string{"https", "wss"} {
			t.Run(string(transport)+" "+scheme, func(t *testing.T) {
				testenv.Run(t, func(t *testing.T) {
					f, srv := secureFake(t)
					roots := x509.NewCertPool()
					roots.AddCert(srv.Certificate())
					connected := make(chan struct{}, 1)
					f.run(func(c *Config, _ *app) {
						c.URL = strings.Replace(srv.URL, "https", scheme, 1)
						c.Dial = testenv.Dialer(t)
						c.TLS = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
						c.Transports = []Transport{transport}
						c.OnConnect = func() { connected <- struct{}{} }
					})
					select {
					case <-connected:
					case <-time.After(10 * time.Second):
						t.Fatalf("no connection: %q", f.log())
					}
					if want := string(transport) + " " + bayeux.MetaConnect; !strings.Contains(strings.Join(f.log(), "\n"), want) {
						t.Errorf("the server saw %q", f.log())
					}
				})
			})
		}
	}
}

// An untrusted certificate causes neither a request nor a fallback to long-polling.
func TestUntrustedCertificateIsTriedOnWithWebSocket(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		f, srv := secureFake(t)
		retries := make(chan error, 16)
		f.run(func(c *Config, _ *app) {
			c.URL = strings.Replace(srv.URL, "127.0.0.1", "localhost", 1) // TestMain trusts it for other names
			c.Dial = testenv.Dialer(t)
			c.OnRetry = func(err error) {
				select {
				case retries <- err:
				default:
				}
			}
		})
		for range 3 {
			select {
			case err := <-retries:
				if !IsCertificateError(err) || !strings.HasPrefix(err.Error(), "open WebSocket: ") {
					t.Errorf("%v", err)
				}
			case <-time.After(10 * time.Second):
				t.Fatal("no retry")
			}
		}
		if seen := f.log(); len(seen) > 0 {
			t.Errorf("the server saw %q", seen)
		}
	})
}
