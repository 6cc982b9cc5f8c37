//go:build linux && race

package rawio

import (
	"errors"
	"syscall"
)

// The race detector treats a write to a connection as happening before another goroutine's read from
// it, but only if both go through syscall.Write and syscall.Read.

// Read reads what has arrived. It returns 0 at the end of the stream.
func Read(fd int, p []byte) (int, syscall.Errno) { return retryOnEINTR(syscall.Read, fd, p) }

// Write writes as much as fits.
func Write(fd int, p []byte) (int, syscall.Errno) { return retryOnEINTR(syscall.Write, fd, p) }

func retryOnEINTR(call func(int, []byte) (int, error), fd int, p []byte) (int, syscall.Errno) {
	for {
		n, err := call(fd, p)
		var errno syscall.Errno
		switch {
		case err == nil:
			return n, 0
		case !errors.As(err, &errno):
			return 0, syscall.EIO
		case errno != syscall.EINTR:
			return 0, errno
		}
	}
}
