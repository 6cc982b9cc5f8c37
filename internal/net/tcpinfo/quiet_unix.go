//go:build unix

package tcpinfo

import (
	"errors"
	"syscall"

	"golang.org/x/sys/unix"
)

// IsOpenAndIdle tells whether an idle connection is open and has nothing to read. Unexpected bytes are as bad as a
// close: they would be taken for the answer to the next request.
func IsOpenAndIdle(raw syscall.RawConn) bool {
	_, err := peek(raw)
	return errors.Is(err, unix.EAGAIN)
}

// HasUnread tells whether bytes have come on a connection that nobody has read yet.
func HasUnread(raw syscall.RawConn) bool {
	n, err := peek(raw)
	return err == nil && n > 0
}

func peek(raw syscall.RawConn) (n int, err error) {
	closed := raw.Control(func(fd uintptr) {
		var one [1]byte
		for {
			if n, _, err = unix.Recvfrom(int(fd), one[:], unix.MSG_PEEK|unix.MSG_DONTWAIT); err != unix.EINTR {
				return
			}
		}
	})
	if closed != nil {
		return 0, closed
	}
	return n, err
}
