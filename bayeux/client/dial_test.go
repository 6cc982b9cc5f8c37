package client

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"testing"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func acceptAndClose(w http.ResponseWriter, r *http.Request) {
	if conn, err := (&websocket.Upgrader{}).Upgrade(w, r, http.Header{"Set-Cookie": {"accepted=1"}}); err == nil {
		conn.Close()
	}
}

// opener returns a function that opens a WebSocket and closes it, each time for the same client.
func opener(t *testing.T, cfg Config) func(context.Context) error {
	t.Helper()
	if cfg.Dial == nil {
		cfg.Dial = testenv.Dialer(t)
	}
	c, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return func(ctx context.Context) error {
		s, err := c.dialSocket(ctx)
		if err == nil {
			s.fail(ErrClosed)
			<-s.readerDone
		}
		return err
	}
}

// proxied is a configuration whose connections are pipes to serve, which plays a proxy.
func proxied(t *testing.T, scheme string, serve func(net.Conn)) Config {
	cfg := DefaultConfig("wss://example.com/cometd") // the name in httptest's certificate
	cfg.Proxy = http.ProxyURL(&url.URL{Scheme: scheme, Host: "proxy.test", User: url.UserPassword("u", "p")})
	cfg.Dial = func(_ context.Context, _, address string) (net.Conn, error) {
		if want := map[string]string{"http": "proxy.test:80", "socks5": "proxy.test:1080"}[scheme]; address != want {
			t.Errorf("dialled %s, want %s", address, want)
		}
		near, far := net.Pipe()
		go func() {
			defer far.Close()
			serve(far)
		}()
		return near, nil
	}
	return cfg
}

func TestWebSocketThroughAProxy(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		server := testenv.Unstarted(t, http.HandlerFunc(acceptAndClose))
		server.StartTLS()
		// What the proxy reads and writes, in turns.
		for scheme, script := range map[string][]string{
			"http": {
				"CONNECT example.com:443 HTTP/1.1\r\nHost: example.com:443\r\nUser-Agent: Go-http-client/1.1\r\nProxy-Authorization: Basic dTpw\r\n\r\n",
				"HTTP/1.1 200 OK\r\n\r\n",
			},
			"socks5": {
				"\x05\x02\x00\x02", "\x05\x02",
				"\x01\x01u\x01p", "\x01\x00",
				"\x05\x01\x00\x03\x0bexample.com\x01\xbb", "\x05\x00\x00\x01\x00\x00\x00\x00\x00\x00",
			},
		} {
			cfg := proxied(t, scheme, func(conn net.Conn) {
				for i := 0; i < len(script); i += 2 {
					got := make([]byte, len(script[i]))
					io.ReadFull(conn, got)
					if string(got) != script[i] {
						t.Errorf("%s: %q, want %q", scheme, got, script[i])
						return
					}
					io.WriteString(conn, script[i+1])
				}
				if up, err := testenv.Dialer(t)(t.Context(), "tcp", server.Listener.Addr().String()); err == nil {
					defer up.Close()
					go io.Copy(conn, up)
					io.Copy(up, conn)
				}
			})
			cfg.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
			cfg.TLS.RootCAs.AddCert(server.Certificate())
			if err := opener(t, cfg)(t.Context()); err != nil {
				t.Errorf("%s: %v", scheme, err)
			}
		}
	})
}

func TestProxyRefusesOrIsSilent(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		for _, c := range []struct{ scheme, answer, want string }{
			{"http", "HTTP/1.1 407 Who Is There\r\n\r\n", "through the proxy proxy.test: Who Is There"},
			{"http", "HTTP/1.1 407\r\n\r\n", "through the proxy proxy.test: unreadable refusal"},
			{"http", "", "deadline exceeded"},
			{"socks5", "", "deadline exceeded"},
		} {
			err := opener(t, proxied(t, c.scheme, func(conn net.Conn) {
				http.ReadRequest(bufio.NewReader(conn))
				io.WriteString(conn, c.answer)
				io.Copy(io.Discard, conn) // the test fails unless the client closes
			}))(t.Context())
			var failed *dialError
			if !errors.As(err, &failed) || !failed.reached || errors.As(err, new(*StatusError)) || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%q: %v", c, err)
			}
		}
	})
}

func TestUpgradesKeepCookies(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		cookies := make(chan string, 1)
		server := testenv.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			cookies <- r.Header.Get("Cookie")
			if len(r.Cookies()) > 0 {
				acceptAndClose(w, r)
				return
			}
			w.Header().Set("Set-Cookie", "refused=1")
			w.WriteHeader(http.StatusServiceUnavailable)
		}))
		open := opener(t, DefaultConfig(server.URL))
		for _, want := range []string{"", "refused=1", "refused=1; accepted=1"} {
			if err := open(t.Context()); (err != nil) != (want == "") {
				t.Fatalf("with %q: %v", want, err)
			}
			if got := <-cookies; got != want {
				t.Errorf("%q, want %q", got, want)
			}
		}
	})
}

// A TLS configuration that offers HTTP/2 works, and a trace sees each step.
func TestUpgradeWithSettingsOfNetHTTP(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		server := testenv.Unstarted(t, http.HandlerFunc(acceptAndClose))
		server.EnableHTTP2 = true
		server.StartTLS()
		cfg := DefaultConfig(server.URL)
		cfg.TLS = &tls.Config{RootCAs: x509.NewCertPool(), NextProtos: []string{"h2", "http/1.1"}}
		cfg.TLS.RootCAs.AddCert(server.Certificate())
		steps := ""
		err := opener(t, cfg)(httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{
			GetConn:              func(string) { steps += "1" },
			GotConn:              func(httptrace.GotConnInfo) { steps += "2" },
			TLSHandshakeStart:    func() { steps += "3" },
			TLSHandshakeDone:     func(tls.ConnectionState, error) { steps += "4" },
			GotFirstResponseByte: func() { steps += "5" },
		}))
		if err != nil || steps != "12345" || cfg.TLS.NextProtos[0] != "h2" {
			t.Errorf("%v after steps %s; protocols %q", err, steps, cfg.TLS.NextProtos)
		}
	})
}
