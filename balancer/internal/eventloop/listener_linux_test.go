package eventloop

import (
	"errors"
	"net"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func optionsOf(t *testing.T, conn net.Conn) (values [5]int) {
	t.Helper()
	raw, err := conn.(syscall.Conn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	raw.Control(func(fd uintptr) {
		for i, name := range []int{unix.TCP_NODELAY, unix.TCP_KEEPIDLE, unix.TCP_KEEPINTVL, unix.TCP_KEEPCNT} {
			values[i], _ = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, name)
		}
		values[4], _ = unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_KEEPALIVE)
	})
	return values
}

// That includes the connections that are queued when a process gets its socket from systemd or from a predecessor.
func TestBareListenerAcceptsAsPackageNetDoes(t *testing.T) {
	t.Parallel()
	for _, addr := range []string{"127.0.0.1:0", "[::1]:0"} {
		t.Run(addr, func(t *testing.T) {
			plain, err := net.Listen("tcp", addr)
			if err != nil {
				t.Skipf("skipped: this machine lacks the address: %v", err)
			}
			dial := func() net.Conn { return testenv.Dial(t, plain.Addr().String()) }
			clients := []net.Conn{dial(), dial()}
			ln := BareListener(plain.(*net.TCPListener))
			defer ln.Close()
			for i, client := range append(clients, dial(), dial()) {
				conn, err := ln.Accept()
				if err != nil {
					t.Fatal(err)
				}
				if _, isBare := conn.(*BareConn); !isBare || conn.RemoteAddr().String() != client.LocalAddr().String() {
					t.Errorf("connection %d is a %T from %v, want a bare one from %v", i, conn, conn.RemoteAddr(), client.LocalAddr())
				}
				if got, want := optionsOf(t, conn), optionsOf(t, client); got != want {
					t.Errorf("connection %d has the options %v, want %v", i, got, want)
				}
				conn.Close()
			}
		})
	}
}

func TestClosedBareListenerEndsAcceptAndFreesItsPort(t *testing.T) {
	t.Parallel()
	ln := BareListener(testenv.Listen(t).(*net.TCPListener))
	failed := make(chan error, 1)
	go func() {
		_, err := ln.Accept()
		failed <- err
	}()
	ln.Close()
	if err := receive(t, failed, "the end of Accept"); !errors.Is(err, net.ErrClosed) {
		t.Errorf("Accept returned %v, want net.ErrClosed", err)
	}
	testenv.ListenAt(t, ln.Addr().String())
}

func TestBareListenerThatAnotherProcessMakesBlockingDoesNotBlock(t *testing.T) {
	t.Parallel()
	ln := BareListener(testenv.Listen(t).(*net.TCPListener)).(*bareListener)
	defer ln.Close()
	ln.socket.Control(func(fd uintptr) { unix.SetNonblock(int(fd), false) })
	testenv.Dial(t, ln.Addr().String())
	conn, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
	ln.socket.Control(func(fd uintptr) {
		if flags, err := unix.FcntlInt(fd, unix.F_GETFL, 0); err != nil || flags&unix.O_NONBLOCK == 0 {
			t.Errorf("the listener has the flags %#x (%v), want O_NONBLOCK", flags, err)
		}
	})
}
