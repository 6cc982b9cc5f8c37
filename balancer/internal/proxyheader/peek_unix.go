//go:build unix

package proxyheader

import (
	"io"
	"os"
	"syscall"
)

// Supported says that this system can inspect a header without consuming the bytes after it.
const Supported = true

// Peek waits until a complete PROXY header has arrived or it is clear that there is none. It
// consumes no bytes.
func Peek(conn syscall.Conn, buf []byte) (n int, status Status, err error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0, Incomplete, err
	}
	var failed error
	err = raw.Read(func(fd uintptr) bool {
		for {
			got, _, err := syscall.Recvfrom(int(fd), buf, syscall.MSG_PEEK)
			switch {
			case err == syscall.EINTR:
				continue
			case err == syscall.EAGAIN:
				return false
			case err != nil:
				failed = os.NewSyscallError("recvfrom", err)
			case got == 0:
				failed = io.EOF
			default:
				n, status = findEnd(buf[:got])
				return status != Incomplete // more data wakes us again
			}
			return true
		}
	})
	if err == nil {
		err = failed
	}
	return n, status, err
}
