package eventloop

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func releasedBare(t *testing.T, l *Loop) (client *net.TCPConn, bare *BareConn) {
	t.Helper()
	client, s := adopted(t, l, handlerFunc(func(*Socket, Events) {}))
	do(t, l, func() { bare = s.ReleaseBare() })
	t.Cleanup(func() { bare.Close() })
	client.SetDeadline(time.Now().Add(time.Minute))
	return client, bare
}

// beforeAndAfterWaiting runs a test with a connection that Go's poller does not have yet, and with one that it has.
func beforeAndAfterWaiting(t *testing.T, test func(t *testing.T, l *Loop, client *net.TCPConn, bare *BareConn)) {
	t.Parallel()
	for name, hasWaited := range map[string]bool{"before": false, "after": true} {
		t.Run(name, func(t *testing.T) {
			l, _ := startLoop(t)
			client, bare := releasedBare(t, l)
			if hasWaited {
				bare.SetReadDeadline(time.Now().Add(time.Millisecond))
				if _, err := bare.Read(make([]byte, 1)); !isTimeout(err) {
					t.Fatalf("a read without data: %v", err)
				}
				bare.SetReadDeadline(time.Time{})
			}
			test(t, l, client, bare)
		})
	}
}

func isTimeout(err error) bool {
	ofNet, ok := errors.AsType[net.Error](err)
	return ok && ofNet.Timeout() && errors.Is(err, os.ErrDeadlineExceeded)
}

func TestBareConnCarriesAStream(t *testing.T) {
	beforeAndAfterWaiting(t, func(t *testing.T, _ *Loop, client *net.TCPConn, bare *BareConn) {
		if bare.RemoteAddr().String() != client.LocalAddr().String() || bare.LocalAddr().String() != client.RemoteAddr().String() {
			t.Errorf("the addresses are %v and %v", bare.RemoteAddr(), bare.LocalAddr())
		}
		want := bytes.Repeat([]byte("0123456789abcde"), 1<<20) // more than the kernel's buffers take
		go func() {
			io.Copy(client, client)
			client.CloseWrite()
		}()
		go func() {
			bare.Write(want)
			bare.CloseWrite()
		}()
		if got, err := io.ReadAll(bare); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%d of %d bytes have come back: %v", len(got), len(want), err)
		}
	})
}

func TestBareConnReturnsToALoop(t *testing.T) {
	beforeAndAfterWaiting(t, func(t *testing.T, l *Loop, client *net.TCPConn, bare *BareConn) {
		client.Write([]byte("early"))
		do(t, l, func() {
			if err := l.Adopt(new(Socket), bare, new(echo)); err != nil {
				t.Error(err)
			}
		})
		if err := bare.Close(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("closing what has been adopted: %v", err)
		}
		got := make([]byte, len("early"))
		if _, err := io.ReadFull(client, got); err != nil || string(got) != "early" {
			t.Errorf("got %q, %v", got, err)
		}
	})
}

func TestBareConnKeepsAPastDeadline(t *testing.T) {
	beforeAndAfterWaiting(t, func(t *testing.T, _ *Loop, client *net.TCPConn, bare *BareConn) {
		client.Write([]byte("x"))
		bare.SetDeadline(time.Unix(1, 0))
		_, readErr := bare.Read(make([]byte, 1))
		_, writeErr := bare.Write([]byte("x"))
		if !isTimeout(readErr) || !isTimeout(writeErr) {
			t.Errorf("got %v and %v, want timeouts", readErr, writeErr)
		}
	})
}

func TestClosingABareConnEndsItsRead(t *testing.T) {
	beforeAndAfterWaiting(t, func(t *testing.T, _ *Loop, client *net.TCPConn, bare *BareConn) {
		ended := make(chan error)
		go func() {
			_, err := bare.Read(make([]byte, 1))
			ended <- err
		}()
		if err := errors.Join(bare.SetLinger(0), bare.Close()); err != nil {
			t.Error(err)
		}
		if err := receive(t, ended, "the end of the read"); !errors.Is(err, net.ErrClosed) {
			t.Errorf("the read ends with %v", err)
		}
		if _, err := client.Read(make([]byte, 1)); err == nil || errors.Is(err, io.EOF) {
			t.Errorf("the other side gets %v, want a reset", err)
		}
	})
}

// A socket that stayed in the epoll set of its former loop would wake that loop for each of its events.
func TestBareConnLeavesTheEpollSetOfItsFormerLoop(t *testing.T) {
	beforeAndAfterWaiting(t, func(t *testing.T, former *Loop, _ *net.TCPConn, bare *BareConn) {
		next, _ := startLoop(t)
		do(t, next, func() {
			if err := next.Adopt(new(Socket), bare, new(echo)); err != nil {
				t.Error(err)
			}
		})
		entries, err := os.ReadFile(fmt.Sprint("/proc/self/fdinfo/", former.epoll))
		if n := bytes.Count(entries, []byte("tfd:")); n != 1 {
			t.Errorf("the former loop watches %d descriptors (%v), want only its waker", n, err)
		}
	})
}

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
