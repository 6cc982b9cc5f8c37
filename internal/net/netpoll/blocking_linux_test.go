package netpoll

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
)

type readerOf struct{ conn net.Conn }

func (r readerOf) Read(p []byte) (int, error) { return Read(r.conn, p) }

// The data exceed the sockets' buffers, so both sides have to wait.
func TestReadAndWriteWaitForEachOther(t *testing.T) {
	t.Parallel()
	a, b := testenv.TCPPair(t)
	sent := make([]byte, 16<<20)
	rand.Read(sent)
	go func() {
		defer a.Close()
		if n, err := Write(a, sent); n != len(sent) || err != nil {
			t.Errorf("wrote %d bytes: %v", n, err)
		}
	}()
	if got, err := io.ReadAll(readerOf{b}); err != nil || !bytes.Equal(got, sent) {
		t.Errorf("read %d bytes that differ from the %d sent: %v", len(got), len(sent), err)
	}
}

func TestWriteCountsWhatHasLeftBeforeItsDeadline(t *testing.T) {
	t.Parallel()
	a, b := testenv.TCPPair(t)
	a.SetWriteDeadline(time.Now().Add(50 * time.Millisecond))
	n, err := Write(a, make([]byte, 64<<20))
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("the write ended with %v", err)
	}
	a.Close()
	if got, err := io.Copy(io.Discard, b); got != int64(n) || err != nil {
		t.Errorf("%d bytes were counted, and %d have arrived: %v", n, got, err)
	}
}

func TestReadAndWriteFailAsPackageNetDoes(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		cause       func(own, peer *net.TCPConn)
		read, write error
	}{
		"deadline": {func(own, _ *net.TCPConn) { own.SetDeadline(time.Unix(1, 0)) }, os.ErrDeadlineExceeded, os.ErrDeadlineExceeded},
		"closed":   {func(own, _ *net.TCPConn) { own.Close() }, net.ErrClosed, net.ErrClosed},
		"reset":    {func(_, peer *net.TCPConn) { peer.SetLinger(0); peer.Close() }, syscall.ECONNRESET, syscall.EPIPE},
	} {
		own, peer := testenv.TCPPair(t)
		c.cause(own, peer)
		check := func(op string, transfer func(net.Conn, []byte) (int, error), want error) {
			n, err := transfer(own, make([]byte, 1))
			failure, ok := errors.AsType[*net.OpError](err)
			if n != 0 || !ok || failure.Op != op || !errors.Is(err, want) || failure.Timeout() != (name == "deadline") {
				t.Errorf("%s: the %s returned %d and %v, want %v", name, op, n, err, want)
			}
		}
		check("read", Read, c.read)
		check("write", Write, c.write)
	}
}
