package eventloop

import (
	"errors"
	"syscall"

	"golang.org/x/sys/unix"
)

// fdReserve holds placeholder descriptors. A socket briefly needs a second descriptor when it enters or
// leaves a loop. At the limit of open files, a placeholder is closed to make room, and is reopened as
// soon as the socket's old descriptor is closed. There are several in case another goroutine takes the
// freed descriptor first.
type fdReserve struct{ files []int }

const reserveSize = 4

// fill opens as many of the missing placeholders as it can.
func (r *fdReserve) fill() {
	for len(r.files) < reserveSize {
		fd, err := unix.Eventfd(0, unix.EFD_CLOEXEC)
		if err != nil {
			return
		}
		r.files = append(r.files, fd)
	}
}

// release closes one placeholder. It returns false if none is left.
func (r *fdReserve) release() bool {
	n := len(r.files)
	if n == 0 {
		return false
	}
	unix.Close(r.files[n-1])
	r.files = r.files[:n-1]
	return true
}

// close closes all placeholders.
func (r *fdReserve) close() {
	for r.release() {
	}
}

// isOutOfFiles tells whether a call failed because too many descriptors are open.
func isOutOfFiles(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}
