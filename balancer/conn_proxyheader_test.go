package balancer

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/balancer/settings"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

// echoForwarded answers with the forwarding headers that it got.
func echoForwarded(t *testing.T) *fakeComet {
	return newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, "for="+r.Header.Get("X-Forwarded-For")+" proto="+r.Header.Get("X-Forwarded-Proto"))
	})
}

func (r *testBalancer) proxied(why Reason) float64 {
	return metricValue(r.t, r.acceptMetrics.proxied.WithLabelValues(string(why)))
}

const pageOverProxy = "GET /page HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n"

func TestProxyProtocol(t *testing.T) {
	t.Parallel()
	plainOnly(t, "the header comes first")
	a := echoForwarded(t)
	const line = "PROXY TCP4 203.0.113.7 192.0.2.1 12345 443\r\n"
	for _, tc := range []struct {
		name    string
		mode    settings.ProxyProtocol
		trusted string
		sent    []string // piece by piece
		want    string   // in the answer; empty: closed without one
		counted Reason
	}{
		{"required, v1", settings.ProxyProtocolRequired, "127.0.0.0/8", []string{line + pageOverProxy}, "for=203.0.113.7 ", proxyOK},
		{"required, v2", settings.ProxyProtocolRequired, "127.0.0.0/8", []string{binaryHeader(0x21, 0x21, tcp6, tlvs) + pageOverProxy}, "for=2001:db8::7 ", proxyOK},
		{"required, in pieces", settings.ProxyProtocolRequired, "127.0.0.0/8", []string{"P", "ROXY TCP4 203.0.1", "13.7 192.0.2.1 12345 443\r", "\nGET /page HT", "TP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n"}, "for=203.0.113.7 ", proxyOK},
		{"required, local", settings.ProxyProtocolRequired, "127.0.0.0/8", []string{binaryHeader(0x20, 0) + pageOverProxy}, "for=127.0.0.1 ", proxyLocal},
		{"required, missing", settings.ProxyProtocolRequired, "127.0.0.0/8", []string{pageOverProxy}, "", proxyMissing},
		{"required, malformed", settings.ProxyProtocolRequired, "127.0.0.0/8", []string{strings.Replace(line, "203", "333", 1) + pageOverProxy}, "", proxyMalformed},
		{"required, from a stranger", settings.ProxyProtocolRequired, "10.0.0.0/8", []string{line + pageOverProxy}, "", proxyUntrusted},
		{"optional, there", settings.ProxyProtocolOptional, "127.0.0.0/8", []string{line + pageOverProxy}, "for=203.0.113.7 ", proxyOK},
		{"optional, not there", settings.ProxyProtocolOptional, "127.0.0.0/8", []string{pageOverProxy}, "for=127.0.0.1 ", proxyNone},
		{"optional, not there, in pieces", settings.ProxyProtocolOptional, "127.0.0.0/8", []string{"P", "OST /page HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"}, "for=127.0.0.1 ", proxyNone},
		{"optional, malformed", settings.ProxyProtocolOptional, "127.0.0.0/8", []string{binaryHeader(0x29, 0x11, tcp4) + pageOverProxy}, "", proxyMalformed},
		{"optional, from a stranger", settings.ProxyProtocolOptional, "10.0.0.0/8", []string{line + pageOverProxy}, "HTTP/1.1 400 ", ""},
		{"optional, binary from a stranger", settings.ProxyProtocolOptional, "10.0.0.0/8", []string{binaryHeader(0x21, 0x11, tcp4) + pageOverProxy}, "HTTP/1.1 400 ", ""},
		{"optional, a stranger without", settings.ProxyProtocolOptional, "10.0.0.0/8", []string{pageOverProxy}, "for=127.0.0.1 ", ""},
		{"off", settings.ProxyProtocolOff, "127.0.0.0/8", []string{line + pageOverProxy}, "HTTP/1.1 400 ", ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			cfg := quickConfig()
			cfg.ProxyProtocol, cfg.TrustedProxies = tc.mode, []string{tc.trusted}
			b := startWithComets(t, cfg, a)
			before := a.requests()
			conn := b.connection()
			for _, piece := range tc.sent {
				io.WriteString(conn, piece)
				if len(tc.sent) > 1 {
					b.untilRead(conn)
				}
			}
			got, _ := io.ReadAll(conn) // what was not read turns the end into a reset
			if !strings.Contains(string(got), tc.want) || (tc.want == "" && len(got) > 0) {
				t.Errorf("got %q, want %q", got, tc.want)
			}
			if n := a.requests() - before; (n == 1) != strings.HasPrefix(tc.want, "for=") {
				t.Errorf("%d requests reached the comet", n)
			}
			if tc.counted != "" && b.proxied(tc.counted) != 1 {
				t.Errorf("not counted as %s", tc.counted)
			}
		})
	}
}

// untilRead waits until what was sent has been acknowledged: it then comes as a piece
// of its own.
func (r *testBalancer) untilRead(conn testenv.Conn) {
	r.t.Helper()
	raw, err := conn.(syscall.Conn).SyscallConn()
	if err != nil {
		r.t.Fatal(err)
	}
	last, _ := upstream.Acked(raw)
	r.until("a piece has come", func() bool {
		now, known := upstream.Acked(raw)
		same := now == last
		last = now
		return !known || same
	})
}

// The PROXY header is read before limits and TLS apply. X-Forwarded-For counts only if the address in that header is
// trusted too.
func TestProxyProtocolGoesFirst(t *testing.T) {
	t.Parallel()
	a := echoForwarded(t)
	cfg := quickConfig()
	cfg.ProxyProtocol, cfg.TrustedProxies = settings.ProxyProtocolRequired, []string{"127.0.0.0/8", "198.51.100.1"}
	cfg.Limits.ReadTimeout = time.Second // meant for the silent clients, but it applies to all
	s := &tlsBalancer{authority: tlstest.New(t)}
	cert, key := s.authority.Pair(t, t.TempDir(), time.Now().Add(time.Hour))
	cfg.TLS.CertFiles, cfg.TLS.KeyFiles = []string{cert}, []string{key}
	s.start(t, cfg, a)
	raw := s.connection()
	io.WriteString(raw, "PROXY TCP4 203.0.113.7 192.0.2.1 12345 443\r\n")
	if got := sendAndReadAll(t, s.wrapClient(raw), pageOverProxy); !strings.Contains(got, "for=203.0.113.7 proto=https") {
		t.Errorf("over TLS: %q", got)
	}
	raw = s.connection()
	io.WriteString(raw, "PROXY TCP4 198.51.100.1 192.0.2.1 12345 443\r\n")
	request := strings.Replace(pageOverProxy, "Host", "X-Forwarded-For: 1.2.3.4\r\nHost", 1)
	if got := sendAndReadAll(t, s.wrapClient(raw), request); !strings.Contains(got, "for=1.2.3.4, 198.51.100.1 ") {
		t.Errorf("behind another proxy: %q", got)
	}
	silent, half := s.connection(), s.connection()
	io.WriteString(half, "PROXY TCP4 203.")
	for _, conn := range []net.Conn{silent, half} {
		if got, _ := io.ReadAll(conn); len(got) > 0 {
			t.Errorf("got %q", got)
		}
	}
	s.connection().Close()
	s.until("they are counted", func() bool { return s.proxied(proxyTimeout) == 2 && s.proxied(proxyClosed) == 1 })
	s.until("nobody is kept", func() bool { return s.handshaking.len() == 0 })
}

// The connections of a client are counted as its own, and not as its proxy's.
func TestConnectionsOfClientsBehindAProxy(t *testing.T) {
	plainOnly(t, "the header comes first")
	cfg := quickConfig()
	cfg.ProxyProtocol, cfg.TrustedProxies, cfg.MaxConnsPerIP = settings.ProxyProtocolRequired, []string{"127.0.0.0/8"}, 2
	b := startWithComets(t, cfg, echoForwarded(t))
	open := func(client string) (conn net.Conn, answered bool) {
		c := b.connection()
		addresses := "TCP4 " + client + " 192.0.2.1"
		if strings.Contains(client, ":") {
			addresses = "TCP6 " + client + " 2001:db8:ffff::1"
		}
		io.WriteString(c, "PROXY "+addresses+" 12345 443\r\nGET /page HTTP/1.1\r\nHost: a\r\n\r\n")
		n, _ := c.Read(make([]byte, 1000))
		return c, n > 0
	}
	one, first := open("203.0.113.7")
	_, second := open("203.0.113.7")
	_, third := open("203.0.113.7")
	_, other := open("203.0.113.8")
	if !first || !second || third || !other {
		t.Errorf("let in: %v %v %v, and another's %v", first, second, third, other)
	}
	for i, client := range []string{"2001:db8::1", "2001:db8::2", "2001:db8::3"} {
		if _, in := open(client); in != (i < 2) {
			t.Errorf("connection %d of one IPv6 network was let in: %v", i+1, in)
		}
	}
	one.Close()
	b.until("there is room again", func() bool {
		conn, in := open("203.0.113.7")
		conn.Close()
		return in
	})
}

// Connections to comets begin with the client's address, and serve nobody else.
func TestProxyProtocolToComets(t *testing.T) {
	t.Parallel()
	plainOnly(t, "clients are known by their ports")
	for _, version := range []upstream.ProxyVersion{upstream.ProxyV1, upstream.ProxyV2} {
		for _, secure := range []bool{false, true} {
			name := string(version)
			if secure {
				name += " over TLS"
			}
			t.Run(name, func(t *testing.T) {
				testenv.Run(t, func(t *testing.T) { testProxyOut(t, version, secure) })
			})
		}
	}
}

func testProxyOut(t *testing.T, version upstream.ProxyVersion, secure bool) {
	cfg := quickConfig()
	cfg.CometProxyProtocol, cfg.TrustedProxies = version, []string{"127.0.0.0/8"}
	a := &fakeComet{t: t, name: "a", introduced: true}
	if secure {
		authority := tlstest.New(t)
		a.tls, cfg.CometTLS.CAFile = serverTLS(t, authority), authority.File
	}
	a.serve(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.RemoteAddr) })
	a.start(testenv.Addr(t))
	t.Cleanup(a.kill)
	b := startWithComets(t, cfg, a)
	b.untilState(a, lifecycle.Healthy) // checks send a PROXY header too
	ask := func(conn net.Conn, headers string) string {
		t.Helper()
		io.WriteString(conn, "GET /page HTTP/1.1\r\nHost: a\r\n"+headers+"\r\n")
		resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		body, _ := io.ReadAll(resp.Body)
		return string(body)
	}
	one, two := b.connection(), b.connection()
	for range 3 {
		for _, conn := range []testenv.Conn{one, two} {
			if got := ask(conn, ""); got != conn.LocalAddr().String() {
				t.Errorf("the comet was told %q, not %v", got, conn.LocalAddr())
			}
		}
	}
	up := resourcesOf(b.comet(a)).pool
	if n := up.NumConns(); n != 2 {
		t.Errorf("%d connections for two clients", n)
	}
	if got := ask(one, "X-Forwarded-For: 2001:db8::7\r\n"); got != "[2001:db8::7]:0" {
		t.Errorf("behind a proxy the comet was told %q", got)
	}
}

// binaryHeader is a header of version 2 with a short body.
func binaryHeader(command, family byte, body ...string) string {
	all := strings.Join(body, "")
	return "\r\n\r\n\x00\r\nQUIT\n" + string([]byte{command, family, 0, byte(len(all))}) + all
}

var (
	tcp4 = string([]byte{203, 0, 113, 7, 192, 0, 2, 1, 0x30, 0x39, 0x01, 0xbb})
	tcp6 = string(net.ParseIP("2001:db8::7")) + string(net.ParseIP("2001:db8::1")) + "\x30\x39\x01\xbb"
	tlvs = string([]byte{0x04, 0, 3, 'a', 'b', 'c', 0x20, 0, 5, 1, 0, 0, 0, 0})
)
