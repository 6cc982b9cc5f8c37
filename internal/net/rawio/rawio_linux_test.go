package rawio_test

import (
	"syscall"
	"testing"

	"github.com/halleycomet/halley/internal/net/rawio"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestNeitherCallWaits(t *testing.T) {
	t.Parallel()
	kind := syscall.SOCK_STREAM // The sockets are blocking, which only the calls for the race detector would notice.
	if testenv.Race {
		kind |= syscall.SOCK_NONBLOCK
	}
	pair, err := syscall.Socketpair(syscall.AF_UNIX, kind, 0)
	if err != nil {
		t.Fatal(err)
	}
	writer, reader := pair[0], pair[1]
	defer syscall.Close(writer)
	defer syscall.Close(reader)

	buf := make([]byte, 64<<10)
	untilItWouldWait := func(call func(int, []byte) (int, syscall.Errno), fd int) (total int) {
		for {
			n, errno := call(fd, buf)
			if errno == syscall.EAGAIN {
				return total
			}
			if errno != 0 || n == 0 {
				t.Fatalf("got %d bytes and errno %d, want progress or EAGAIN", n, errno)
			}
			total += n
		}
	}
	written := untilItWouldWait(rawio.Write, writer)
	if read := untilItWouldWait(rawio.Read, reader); read != written || read == 0 {
		t.Errorf("read %d bytes, want the %d that were written", read, written)
	}
	if n, errno := rawio.Write(writer, nil); n != 0 || errno != 0 {
		t.Errorf("an empty write returned %d and errno %d, want 0 and none", n, errno)
	}

	if err := syscall.Shutdown(writer, syscall.SHUT_WR); err != nil {
		t.Fatal(err)
	}
	if n, errno := rawio.Read(reader, buf); n != 0 || errno != 0 {
		t.Errorf("a read at the end returned %d and errno %d, want 0 and none", n, errno)
	}
	if _, errno := rawio.Write(writer, buf); errno != syscall.EPIPE {
		t.Errorf("a write after the end returned errno %d, want EPIPE", errno)
	}
}
