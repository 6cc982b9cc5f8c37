package balancer

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/balancer/internal/headers"
	"github.com/halleycomet/halley/balancer/settings"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

func TestRequestsOverTLS(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
			if websocket.IsWebSocketUpgrade(r) {
				echoSocket(w, r)
				return
			}
			w.Header().Set("Seen", r.Header.Get("X-Forwarded-Proto"))
			body, _ := io.ReadAll(r.Body)
			w.Write(body)
		})
		s := startOverTLS(t, quickConfig(), a)
		web := &http.Client{Transport: &http.Transport{DialContext: testenv.Dialer(t), TLSClientConfig: s.client, ForceAttemptHTTP2: true}}
		defer web.CloseIdleConnections()
		for _, size := range []int{10, 100_000, 3_000_000} {
			for _, body := range []io.Reader{bytes.NewReader(make([]byte, size)), io.LimitReader(zeroes{}, int64(size))} {
				resp, err := web.Post("https://"+s.addr+"/elsewhere", "text/plain", body)
				if err != nil {
					t.Fatal(err)
				}
				got, err := io.ReadAll(resp.Body)
				resp.Body.Close()
				if err != nil || len(got) != size || resp.Header.Get("Seen") != "https" || resp.ProtoMajor != 1 {
					t.Errorf("%d bytes in %T: %d came back, %v, %q, %s", size, body, len(got), err, resp.Header.Get("Seen"), resp.Proto)
				}
			}
		}
		dialer := websocket.Dialer{NetDialContext: testenv.Dialer(t), TLSClientConfig: s.client}
		ws, _, err := dialer.Dial("wss://"+s.addr+"/cometd", nil)
		if err != nil {
			t.Fatal(err)
		}
		defer ws.Close()
		for _, text := range []string{"hello", strings.Repeat("long ", 50_000), "again"} {
			if err := echoes(ws, text); err != nil {
				t.Fatalf("%.10s: %v", text, err)
			}
		}
		a.kill()
		_, _, err = ws.ReadMessage()
		if !websocket.IsCloseError(err, websocket.CloseServiceRestart) {
			t.Errorf("the WebSocket of a comet that was killed ends with %v", err)
		}
	})
}

type zeroes struct{}

func (zeroes) Read(p []byte) (int, error) { clear(p); return len(p), nil }

// A client that goes away while its poll is held is noticed under TLS too.
func TestClientOverTLSHangsUp(t *testing.T) {
	testenv.NeedLinux(t, testenv.Hangups)
	testenv.Run(t, func(t *testing.T) {
		testClientOverTLSHangsUp(t)
	})
}

// testClientOverTLSHangsUp returns the longest time until the comet saw it.
func testClientOverTLSHangsUp(t *testing.T) (slowest time.Duration) {
	c, came, gone := holdingAll(t)
	s := startOverTLS(t, quickConfig(), c)
	for name, leave := range map[string]func(*tls.Conn){
		"closed":      func(c *tls.Conn) { c.Close() },
		"its end":     func(c *tls.Conn) { c.NetConn().(testenv.Conn).CloseWrite() },
		"with resets": func(c *tls.Conn) { resetConn(c.NetConn()) },
	} {
		conn := s.open()
		postRaw(t, conn, connectBody("1", c.clientID()))
		<-came
		began := time.Now()
		leave(conn)
		select {
		case <-gone:
		case <-time.After(20 * time.Second):
			t.Fatalf("%s: the comet still holds it", name)
		}
		slowest = max(slowest, time.Since(began))
	}
	return slowest
}

// The name that a client asks for chooses the certificate; the first is for all others.
func TestCertificateByName(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		s := &tlsBalancer{authority: tlstest.New(t)}
		cfg, dir := quickConfig(), t.TempDir()
		for _, host := range []string{"first.example", "second.example", "*.third.example"} {
			cert, key := s.authority.Named(t, dir, strings.Trim(host, "*."), pkix.Name{CommonName: host}, time.Now().Add(time.Hour), host)
			cfg.TLS.CertFiles, cfg.TLS.KeyFiles = append(cfg.TLS.CertFiles, cert), append(cfg.TLS.KeyFiles, key)
		}
		s.start(t, cfg, newFakeComet(t, "a", answerOK))
		for asked, want := range map[string]string{
			"first.example": "first.example", "second.example": "second.example", "SECOND.example": "second.example",
			"a.third.example": "*.third.example", "other.example": "first.example", "": "first.example",
		} {
			conn := s.open(func(c *tls.Config) { c.ServerName, c.InsecureSkipVerify = asked, true })
			if got := conn.ConnectionState().PeerCertificates[0].Subject.CommonName; got != want {
				t.Errorf("%q gets %q, want %q", asked, got, want)
			}
		}
	})
}

// Which versions, suites and protocols are spoken, and how refusals are counted.
func TestTLSHandshakes(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		cfg := quickConfig()
		cfg.TLS.HandshakeTimeout = time.Second // meant for the silent client, but it applies to all
		s := startOverTLS(t, cfg, newFakeComet(t, "a", answerOK))
		if got := s.open(func(c *tls.Config) { c.NextProtos = []string{"h2", "http/1.1"} }).ConnectionState(); got.NegotiatedProtocol != "http/1.1" || got.Version != tls.VersionTLS13 {
			t.Errorf("%q, %x", got.NegotiatedProtocol, got.Version)
		}
		if got := s.open(func(c *tls.Config) { c.MaxVersion = tls.VersionTLS12 }).ConnectionState().Version; got != tls.VersionTLS12 {
			t.Errorf("version %x", got)
		}
		const good = 2
		s.until("both are counted", func() bool { return s.handshakesEnded(tlsOK) == good })
		for _, tc := range []struct {
			name   string
			change func(*tls.Config)
			want   Reason
		}{
			{"an old version", func(c *tls.Config) { c.MinVersion, c.MaxVersion = tls.VersionTLS10, tls.VersionTLS11 }, tlsUnsupported},
			{"a suite without authenticated encryption", func(c *tls.Config) {
				c.MaxVersion, c.CipherSuites = tls.VersionTLS12, []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA}
			}, tlsUnsupported},
			{"HTTP/2 alone", func(c *tls.Config) { c.NextProtos = []string{"h2"} }, tlsUnsupported},
			{"trusts others", func(c *tls.Config) { c.RootCAs = x509.NewCertPool() }, tlsAlert},
		} {
			before := s.handshakesEnded(tc.want)
			if _, err := s.connect(tc.change); err == nil {
				t.Errorf("%s: was let in", tc.name)
			}
			s.until(tc.name+" is counted", func() bool { return s.handshakesEnded(tc.want) == before+1 })
		}
		raw := s.connection()
		if got := sendAndReadAll(t, raw, "GET / HTTP/1.1\r\nHost: a\r\n\r\n"); !strings.HasPrefix(got, "HTTP/1.1 400 ") || !strings.Contains(got, "https") {
			t.Errorf("plain HTTP gets %q", got)
		}
		s.connection().Close()
		silent := s.connection()
		if got, err := io.ReadAll(silent); err != nil || len(got) > 0 {
			t.Errorf("a silent client gets %q, %v", got, err)
		}
		s.until("the rest is counted", func() bool {
			return s.handshakesEnded(tlsNotTLS) == 1 && s.handshakesEnded(tlsClosed) == 1 && s.handshakesEnded(tlsTimeout) == 1
		})
		if got := s.handshakesEnded(tlsOK); got != good {
			t.Errorf("%v handshakes are good, want %d", got, good)
		}
		s.until("nobody is kept", func() bool { return s.handshaking.len() == 0 })
	})
}

// Stalled TLS handshakes do not keep other clients out.
func TestSilentHandshakesDoNotPileUp(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		const room, many = 8, 20
		cfg := quickConfig()
		cfg.TLS.HandshakeTimeout = time.Hour
		s := &tlsBalancer{authority: tlstest.New(t)}
		s.start(t, cfg, newFakeComet(t, "a", answerOK))
		s.handshaking.mu.Lock()
		s.handshaking.limit = room
		s.handshaking.mu.Unlock()
		var silent []net.Conn
		for range many {
			silent = append(silent, s.connection())
		}
		s.until("all have come", func() bool { return s.handshakesEnded(tlsCrowded) == many-room })
		if got := sendAndReadAll(t, s.open(), "GET /x HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n"); !strings.HasPrefix(got, "HTTP/1.1 200 ") {
			t.Errorf("another client gets %q", got)
		}
		if got, err := io.ReadAll(silent[0]); err != nil || len(got) > 0 {
			t.Errorf("the oldest gets %q, %v", got, err)
		}
		began := time.Now()
		s.stop() // does not wait for them
		if took := time.Since(began); took > testenv.Bound(2*time.Second) {
			t.Errorf("stopping took %v", took)
		}
	})
}

// Comets get the subject of the client's certificate in a header that clients cannot forge.
func TestClientCertificates(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
			io.WriteString(w, "subject="+strings.Join(r.Header.Values("X-SSL-Client-S-DN"), "|"))
		})
		authority := tlstest.New(t)
		certOf := func(by *tlstest.Authority, subject pkix.Name) func(*tls.Config) {
			pair, err := tls.LoadX509KeyPair(by.Named(t, t.TempDir(), "client", subject, time.Now().Add(time.Hour)))
			if err != nil {
				t.Fatal(err)
			}
			return func(c *tls.Config) {
				c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
			}
		}
		anna := certOf(authority, pkix.Name{CommonName: "anna", Organization: []string{"Halley, Inc."}})
		tricky := certOf(authority, pkix.Name{CommonName: "eve\r\nX-Evil: 1", Organization: []string{"Zoë"}})
		stranger := certOf(tlstest.New(t), pkix.Name{CommonName: "mallory"})
		none := func(*tls.Config) {}
		const forged = "x-ssl-client-s-dn: CN=forged\r\n"
		requests := []string{
			"GET /x HTTP/1.1\r\nHost: a\r\n" + forged + "\r\n",
			rawRequest(publishBody("1", "x"), forged), // by the fast path
		}
		ask := func(s *tlsBalancer, who func(*tls.Config), request string) string {
			conn, err := s.connect(who)
			if err != nil {
				return err.Error()
			}
			io.WriteString(conn, request)
			res, err := http.ReadResponse(bufio.NewReader(conn), nil)
			if err != nil { // in TLS 1.3 the refusal comes after the client's handshake
				return ""
			}
			body, _ := io.ReadAll(res.Body)
			return string(body)
		}
		for _, tc := range []struct {
			mode                       settings.ClientCert
			anna, tricky, nobody, evil string
		}{
			{settings.ClientCertRequest, `subject=CN=anna,O=Halley\, Inc.`, `subject=CN=eve\0D\0AX-Evil: 1,O=Zo\C3\AB`, "subject=", ""},
			{settings.ClientCertRequire, `subject=CN=anna,O=Halley\, Inc.`, `subject=CN=eve\0D\0AX-Evil: 1,O=Zo\C3\AB`, "", ""},
		} {
			cfg := quickConfig()
			cfg.TLS.ClientCAFile, cfg.TLS.ClientCert = authority.File, tc.mode
			s := startOverTLS(t, cfg, a)
			for _, who := range []struct {
				name string
				cert func(*tls.Config)
				want string
			}{{"anna", anna, tc.anna}, {"a tricky name", tricky, tc.tricky}, {"nobody", none, tc.nobody}, {"a stranger", stranger, tc.evil}} {
				for _, request := range requests {
					if got := ask(s, who.cert, request); got != who.want {
						t.Errorf("%s, %s: %q, want %q: %s", tc.mode, who.name, got, who.want, request)
					}
				}
			}
			s.until("the refusals are counted", func() bool {
				all := float64(len(requests))
				return s.handshakesEnded(tlsBadCertificate) == all && (s.handshakesEnded(tlsNoCertificate) == all) == (tc.mode == settings.ClientCertRequire)
			})
		}
		// Where no certificates are asked for, the header is one like others.
		open := startOverTLS(t, quickConfig(), a)
		for _, request := range requests {
			if got := ask(open, none, request); got != "subject=CN=forged" {
				t.Errorf("without authorities: %q", got)
			}
		}
	})
}

func offering(names string) func(*tls.Config) {
	return func(c *tls.Config) { c.NextProtos = strings.Fields(names) }
}

// A client is served HTTP/1.1 unless it offers only other protocols.
func TestALPNOffers(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		s := startOverTLS(t, quickConfig(), newFakeComet(t, "a", answerOK))
		for offer, want := range map[string]string{"": "", "http/1.1": "http/1.1", "h2 http/1.1": "http/1.1"} {
			conn := s.open(offering(offer))
			io.WriteString(conn, rawRequest(publishBody("1", "x")))
			res, _ := httpAnswer(t, bufio.NewReader(conn))
			if got := conn.ConnectionState().NegotiatedProtocol; got != want || res.StatusCode != 200 {
				t.Errorf("offered %q: negotiated %q, status %d", offer, got, res.StatusCode)
			}
		}
		if _, err := s.connect(offering("h2")); err == nil || !strings.Contains(err.Error(), "no application protocol") {
			t.Fatalf("offered only h2: %v", err)
		}
		s.until("the refusal is counted", func() bool { return s.handshakesEnded(tlsUnsupported) == 1 })
	})
}

// With more than one protocol, a connection goes to the one that was negotiated.
func TestALPNChoosesTheDriver(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		s := startOverTLS(t, quickConfig(), newFakeComet(t, "a", answerOK))
		ln := testenv.Listen(t)
		e, err := s.newAcceptor(Listener{Listener: ln, TLS: true})
		if err != nil {
			t.Fatal(err)
		}
		saysItsName := func(name string) protocol {
			return protocol{name, func(_ *acceptor, conn net.Conn) { io.WriteString(conn, name); conn.Close() }}
		}
		e.protocols, e.tls = protocols{saysItsName("h2"), saysItsName("http/1.1")}, e.tls.Clone()
		e.tls.NextProtos = e.protocols.names()
		var accepting sync.WaitGroup
		accepting.Go(e.acceptAll)
		defer accepting.Wait()
		defer e.Close()
		s.addr = ln.Addr().String()
		for offer, want := range map[string]string{"": "http/1.1", "http/1.1": "http/1.1", "h2 http/1.1": "h2", "h2": "h2"} {
			if got, err := io.ReadAll(s.open(offering(offer))); string(got) != want {
				t.Errorf("offered %q: driven by %q, want %q: %v", offer, got, want, err)
			}
		}
	})
}

// curl --http1.0 offers nothing else.
func TestALPNOffersOnlyHTTP10(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		s := startOverTLS(t, quickConfig(), newFakeComet(t, "a", answerOK))
		conn := s.open(func(c *tls.Config) { c.NextProtos = []string{"http/1.0"} })
		io.WriteString(conn, strings.Replace(rawRequest(publishBody("1", "x")), "HTTP/1.1", "HTTP/1.0", 1))
		if res, _ := httpAnswer(t, bufio.NewReader(conn)); res.StatusCode != 200 {
			t.Errorf("status %d", res.StatusCode)
		}
	})
}

// alertInClear speaks TLS 1.3 as OpenSSL's clients do that refuse a certificate: the
// alert goes out before they encrypt.
type alertInClear struct {
	net.Conn
	greeted bool
}

func (c *alertInClear) Write(p []byte) (int, error) {
	if !c.greeted {
		c.greeted = true
		return c.Conn.Write(p)
	}
	_, err := c.Conn.Write([]byte{21, 3, 3, 0, 2, 2, 48}) // fatal, unknown_ca
	return len(p), err
}

func TestAlertInClear(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		s := startOverTLS(t, quickConfig(), newFakeComet(t, "a", answerOK))
		client := tls.Client(&alertInClear{Conn: s.connection()}, &tls.Config{ServerName: "unknown.example"})
		if err := client.Handshake(); err == nil {
			t.Fatal("the certificate is trusted")
		}
		s.until("the alert is counted", func() bool { return s.handshakesEnded(tlsAlert) == 1 })
	})
}

// corkedConn collects what is written while it is on.
type corkedConn struct {
	net.Conn
	on   bool
	held []byte
}

func (c *corkedConn) Write(p []byte) (int, error) {
	if !c.on {
		return c.Conn.Write(p)
	}
	c.held = append(c.held, p...)
	return len(p), nil
}

// A client that stops in the middle of a TLS record is disconnected. Half a record yields no plaintext,
// so the timeout that was already running applies.
func TestHalfARecordTimesOut(t *testing.T) {
	t.Parallel()
	const short, long = 200 * time.Millisecond, time.Hour
	request := rawRequest(publishBody("1", "x"))
	for _, tc := range []struct {
		name        string
		whole, half string // the contents of the two records
		read, idle  time.Duration
	}{
		{"after the handshake", "", request, short, long},
		{"within a request", request[:40], request[40:], short, long},
		{"between requests", request, request, long, short},
	} {
		for way, byServer := range map[string]bool{"fast path": false, "server": true} {
			t.Run(tc.name+"/"+way, func(t *testing.T) {
				testenv.Run(t, func(t *testing.T) {
					cfg := quickConfig()
					cfg.Limits.ReadTimeout, cfg.Limits.IdleTimeout, cfg.TLS.HandshakeTimeout = tc.read, tc.idle, long
					s := (&tlsBalancer{authority: tlstest.New(t), byServer: byServer}).start(t, cfg, newFakeComet(t, "a", answerOK))
					s.syncLoops()
					wire := &corkedConn{Conn: s.connection()}
					wire.SetDeadline(time.Now().Add(20 * time.Second))
					conn := tls.Client(wire, s.client)
					began := time.Now()
					if err := conn.Handshake(); err != nil {
						t.Fatal(err)
					}
					wire.on = true
					io.WriteString(conn, tc.whole)
					io.WriteString(conn, tc.half)
					wire.Conn.Write(wire.held[:len(wire.held)-len(tc.half)/2])
					if tc.whole == request {
						httpAnswer(t, bufio.NewReader(conn))
					}
					if _, err := io.ReadAll(conn); errors.Is(err, os.ErrDeadlineExceeded) {
						t.Fatal("the connection stays open")
					}
					if took := time.Since(began); took < short/2 {
						t.Errorf("disconnected after only %v", took)
					}
					s.until("its slot is free", func() bool { return s.connLimiter.len() == 0 })
				})
			})
		}
	}
}

// Package x509 keeps only the last common name of a subject.
func TestSubjectKeepsEveryCommonName(t *testing.T) {
	t.Parallel()
	cn := asn1.ObjectIdentifier{2, 5, 4, 3}
	name := pkix.Name{ExtraNames: []pkix.AttributeTypeAndValue{{Type: cn, Value: "Guests"}, {Type: cn, Value: "kim"}}}
	pair, err := tls.LoadX509KeyPair(tlstest.New(t).Named(t, t.TempDir(), "client", name, time.Now().Add(time.Hour)))
	if err != nil {
		t.Fatal(err)
	}
	if got := headers.FormatSubject(pair.Leaf.RawSubject); got != "CN=kim,CN=Guests" {
		t.Error(got)
	}
}
