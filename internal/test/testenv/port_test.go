package testenv

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"syscall"
	"testing"
)

// Servers come and go on the port. Between them it refuses connections, and no other test gets it.
func TestPortOutlastsItsServers(t *testing.T) {
	addr := Addr(t)
	port := int(netip.MustParseAddrPort(addr).Port())
	if port < lowestPort || port >= portsEnd() {
		t.Errorf("port %d is not between %d and %d", port, lowestPort, portsEnd())
	}
	for range 3 {
		if release, err := reservePort(port); err == nil {
			release()
			t.Fatal("the port was given out twice")
		}
		if _, err := net.Dial("tcp", addr); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Fatalf("while nobody listens: %v", err)
		}
		serveOnce(t, addr)
	}
}

// serveOnce binds TCP and UDP as gossip does, and leaves a connection in TIME_WAIT.
func serveOnce(t *testing.T, addr string) {
	t.Helper()
	must := func(c io.Closer, err error) io.Closer {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	ln, err := net.Listen("tcp", addr)
	defer must(ln, err).Close()
	defer must(net.ListenPacket("udp", addr)).Close()
	defer must(net.Dial("tcp", addr)).Close()
	must(ln.Accept()).Close()
	if second, err := net.Listen("tcp", addr); err == nil {
		second.Close()
		t.Error("two servers listen at once")
	}
}

func TestPortInUseIsPassedOver(t *testing.T) {
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer tcp.Close()
	udp, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	for _, addr := range []net.Addr{tcp.Addr(), udp.LocalAddr()} {
		if release, err := reservePort(int(netip.MustParseAddrPort(addr.String()).Port())); err == nil {
			release()
			t.Errorf("a port in use for %s was given out", addr.Network())
		}
	}
}

func TestTCPPair(t *testing.T) {
	client, server := TCPPair(t)
	if client.LocalAddr().String() != server.RemoteAddr().String() {
		t.Errorf("the client is at %v, but the server's peer at %v", client.LocalAddr(), server.RemoteAddr())
	}
}
