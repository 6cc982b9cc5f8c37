package balancer

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/halleycomet/halley/balancer/internal/upstream"
	"github.com/halleycomet/halley/internal/net/tcpinfo"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/test/tlstest"
)

// peerOption returns an option of the socket at the other end of a connection, which must be in this process.
func peerOption(t *testing.T, near, far net.Addr, level, name int) int {
	t.Helper()
	hasPort := func(addr unix.Sockaddr, want net.Addr) bool {
		got, ok := addr.(*unix.SockaddrInet4)
		return ok && got.Port == want.(*net.TCPAddr).Port
	}
	files, _ := os.ReadDir("/proc/self/fd")
	for _, file := range files {
		fd, _ := strconv.Atoi(file.Name())
		local, _ := unix.Getsockname(fd)
		remote, _ := unix.Getpeername(fd)
		if value, err := unix.GetsockoptInt(fd, level, name); err == nil && hasPort(local, far) && hasPort(remote, near) {
			return value
		}
	}
	t.Fatalf("no socket leads from %v to %v", far, near)
	return 0
}

func TestDownloadLimitsTheKernelsBuffers(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	testenv.NeedLinux(t, testenv.TCPState)
	probe, _ := testenv.TCPPair(t)
	_ = tcpinfo.SocketOf(probe).Control(func(fd uintptr) {
		if _, err := unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_BUF_LOCK); err != nil {
			t.Skip("skipped: this kernel does not tell whether a buffer can grow")
		}
	})
	const size = 2 << 20
	for _, tc := range []struct{ isInHandler, isSecure bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
		t.Run(fmt.Sprintf("%+v", tc), func(t *testing.T) {
			t.Parallel()
			requests := make(chan *http.Request)
			serve := func(w http.ResponseWriter, r *http.Request) {
				w.Write(make([]byte, size))
				select { // The response ends only after the test has looked at the client's socket.
				case requests <- r:
				case <-t.Context().Done():
				}
			}
			var client net.Conn
			if tc.isSecure {
				cfg, newSecure := secureComets(t)
				b := &tlsBalancer{authority: tlstest.New(t), byServer: tc.isInHandler}
				b.start(t, cfg, newSecure("a", serve))
				if !tc.isInHandler {
					b.syncLoops()
				}
				client = b.open()
			} else {
				plainOnly(t, "it looks at the client's socket")
				client = startWithFastPathIf(t, !tc.isInHandler, quickConfig(), newFakeComet(t, "a", serve)).connection()
			}
			unsentLimit := func() int {
				return peerOption(t, client.LocalAddr(), client.RemoteAddr(), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT)
			}
			body := newPageClient(t, client).begin(rawPage).Body
			first, later := unprovenUnsent, provenUnsent
			if tc.isInHandler {
				first, later = handlerUnsent, handlerUnsent
			}
			testenv.Until(t, 20*time.Second, "a client that has not read has the first limit", func() bool { return unsentLimit() == first })
			if _, err := io.CopyN(io.Discard, body, size-4096); err != nil { // The server may keep back the end of its write.
				t.Fatal(err)
			}
			if got := unsentLimit(); got != later {
				t.Errorf("the limit on unsent bytes is %d, want %d", got, later)
			}
			r := <-requests
			server := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
			balancer, _ := net.ResolveTCPAddr("tcp", r.RemoteAddr)
			if got := peerOption(t, server, balancer, unix.SOL_SOCKET, unix.SO_BUF_LOCK); got&unix.SOCK_RCVBUF_LOCK == 0 {
				t.Error("the receive buffer towards the server can still grow")
			}
			if got := peerOption(t, server, balancer, unix.SOL_SOCKET, unix.SO_RCVBUF); got+unprovenUnsent > 1<<20 {
				t.Errorf("the receive buffer has %d bytes, which is too much for a next client that never reads", got)
			}
			if n, err := io.Copy(io.Discard, body); n != 4096 || err != nil {
				t.Errorf("the rest has %d bytes and ends with %v, want all of it", n, err)
			}
			testenv.Until(t, 20*time.Second, "the client's socket has no limit", func() bool { return unsentLimit() == 0 })
		})
	}
}

func TestLongBayeuxResponseGetsNoUnsentLimit(t *testing.T) {
	t.Parallel()
	plainOnly(t, "it looks at the client's socket")
	testenv.NeedLinux(t, testenv.TCPState)
	hasLooked := make(chan struct{})
	defer close(hasLooked)
	client := startWithFastPathIf(t, false, quickConfig(), newFakeComet(t, "a", func(w http.ResponseWriter, _ *http.Request) {
		w.Write(make([]byte, 4*handlerUnsent))
		<-hasLooked
	})).connection()
	body := newPageClient(t, client).begin(rawRequest(publishBody("1", "abc"))).Body
	if _, err := io.CopyN(io.Discard, body, 2*handlerUnsent); err != nil {
		t.Fatal(err)
	}
	// A socket without a limit has 0, or -1 if its listener also takes Multipath TCP.
	if got := peerOption(t, client.LocalAddr(), client.RemoteAddr(), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT); got > 0 {
		t.Errorf("the limit is %d, want none", got)
	}
}

func TestManySlowClientsBorrowNoLargeBuffers(t *testing.T) {
	t.Parallel()
	for clients, want := range map[int]bool{0: true, 100: false} {
		scratch := upstream.Scratch{SlowClients: clients}
		if got := scratch.Borrow(100_000) != nil; got != want {
			t.Errorf("with %d slow clients, a buffer was lent: %v, want %v", clients, got, want)
		}
	}
}

func TestShortResponseInALoopGetsNoUnsentLimit(t *testing.T) {
	t.Parallel()
	if got := unsentInLoop(500_000); got != 0 {
		t.Errorf("the limit is %d, want none, because it costs CPU time and saves no memory", got)
	}
}

func TestSlowReaderOfADownloadIsKeptUntilItStops(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	plainOnly(t, "it sets the client's receive buffer")
	testenv.NeedLinux(t, testenv.TCPState)
	cfg := quickConfig()
	cfg.Limits.WriteTimeout = time.Second
	cut := make(chan struct{})
	serve := func(w http.ResponseWriter, _ *http.Request) {
		defer close(cut)
		for part := make([]byte, 1<<20); ; {
			if _, err := w.Write(part); err != nil {
				return
			}
		}
	}
	client := startWithFastPathIf(t, true, cfg, newFakeComet(t, "a", serve)).connection()
	_ = tcpinfo.SocketOf(client).Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF, 64<<10) })
	body := newPageClient(t, client).begin(rawPage).Body
	if _, err := io.CopyN(io.Discard, body, provenLength); err != nil {
		t.Fatal(err)
	}
	// At this pace, the kernel asks for more only after twice the timeout.
	for range 40 {
		select {
		case <-cut:
			t.Fatal("the client was cut while it was reading")
		case <-time.After(cfg.Limits.WriteTimeout / 20):
		}
		if _, err := io.CopyN(io.Discard, body, 32<<10); err != nil {
			t.Fatal(err)
		}
	}
	select {
	case <-cut:
	case <-time.After(20 * time.Second):
		t.Error("the client was kept after it had stopped reading")
	}
}
