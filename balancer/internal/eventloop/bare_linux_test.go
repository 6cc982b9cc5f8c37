package eventloop

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"testing"
	"time"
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
