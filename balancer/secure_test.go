package balancer

import (
	"bufio"
	"crypto/tls"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
)

func offering(names string) func(*tls.Config) {
	return func(c *tls.Config) { c.NextProtos = strings.Fields(names) }
}

// A client is served HTTP/1.1 unless it offers only other protocols.
func TestALPNOffers(t *testing.T) {
	s := overTLS(t, quick(), newFakeComet(t, "a", ok))
	for offer, want := range map[string]string{"": "", "http/1.1": "http/1.1", "h2 http/1.1": "http/1.1"} {
		conn := s.open(offering(offer))
		io.WriteString(conn, rawRequest(publish("1", "x")))
		res, _ := httpAnswer(t, bufio.NewReader(conn))
		if got := conn.ConnectionState().NegotiatedProtocol; got != want || res.StatusCode != 200 {
			t.Errorf("offered %q: negotiated %q, status %d", offer, got, res.StatusCode)
		}
	}
	if _, err := s.connect(offering("h2")); err == nil || !strings.Contains(err.Error(), "no application protocol") {
		t.Fatalf("offered only h2: %v", err)
	}
	s.until("the refusal is counted", func() bool { return s.handshakesEnded(shakeUnsupported) == 1 })
}

// With more than one protocol, a connection goes to the one that was negotiated.
func TestALPNChoosesTheDriver(t *testing.T) {
	s := overTLS(t, quick(), newFakeComet(t, "a", ok))
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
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
}
