package rawio

import (
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Poll sets the events that have occurred on a socket, without waiting. It sets none if the call fails.
func Poll(socket *unix.PollFd) {
	var noTime unix.Timespec
	for errno := syscall.EINTR; errno == syscall.EINTR; {
		_, _, errno = syscall.RawSyscall6(unix.SYS_PPOLL, uintptr(unsafe.Pointer(socket)), 1, uintptr(unsafe.Pointer(&noTime)), 0, 0, 0)
	}
}
