package testenv

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"sync"
	"testing"
)

// lowestPort is above the ports of common services, and those that browsers refuse to connect to.
const lowestPort = 11000

// portsEnd is where the ports begin that the system hands out, to listeners on port 0 and to outgoing connections.
var portsEnd = sync.OnceValue(func() int {
	const usual = 32768 // Linux's default; other systems begin later
	text, err := os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range")
	if err != nil {
		return usual
	}
	var first int
	if _, err := fmt.Sscan(string(text), &first); err != nil || first < lowestPort+1000 {
		return usual // no room below; Linux does not hand out a TCP port that is held, either
	}
	return first
})

// Port returns a port, free for TCP and UDP on every IPv4 address, that belongs to the test until it ends.
// Servers may listen on it one after another, and connections are refused while none does.
//
// A port found by listening on port 0 cannot be used in that way: once its listener is closed, the
// system may give it to anybody.
func Port(tb testing.TB) string {
	tb.Helper()
	if s := simulationOf(tb); s != nil {
		return strconv.Itoa(lowestPort + int(s.ports.Add(1)))
	}
	var err error
	for range 1000 {
		port := lowestPort + rand.IntN(portsEnd()-lowestPort)
		var release func()
		if release, err = reservePort(port); err == nil {
			tb.Cleanup(release)
			return strconv.Itoa(port)
		}
	}
	tb.Fatalf("no free port between %d and %d: %v", lowestPort, portsEnd(), err)
	return ""
}

// Addr returns 127.0.0.1 with a [Port].
func Addr(tb testing.TB) string {
	tb.Helper()
	return net.JoinHostPort("127.0.0.1", Port(tb))
}

// Listen listens on an [Addr] until the test ends. If it is closed earlier, connections are refused.
func Listen(tb testing.TB) net.Listener {
	tb.Helper()
	return ListenAt(tb, Addr(tb))
}

// ListenAt is like [Listen] for a given address, such as that of a server that starts again.
func ListenAt(tb testing.TB, addr string) net.Listener {
	tb.Helper()
	var ln net.Listener
	var err error
	if s := simulationOf(tb); s != nil {
		ln, err = s.localhost().Listen(addr)
	} else {
		ln, err = net.Listen("tcp", addr)
	}
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { ln.Close() })
	return ln
}

// Serve is [httptest.NewServer] on the test's network. Reach the server with [Client], not with its own Client method.
func Serve(tb testing.TB, h http.Handler) *httptest.Server {
	tb.Helper()
	s := Unstarted(tb, h)
	s.Start()
	return s
}

// Unstarted is like [Serve] for a server that the test configures and starts itself.
func Unstarted(tb testing.TB, h http.Handler) *httptest.Server {
	tb.Helper()
	s := &httptest.Server{Listener: Listen(tb), Config: &http.Server{Handler: h}}
	tb.Cleanup(s.Close)
	return s
}
