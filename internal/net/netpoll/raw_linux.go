//go:build !race

package netpoll

import (
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// None of these calls can block, so the scheduler is not told of them. Telling it wakes its monitor thread.

func rawRead(fd uintptr, p []byte) (int, error) { return rawTransfer(unix.SYS_RECVFROM, fd, p) }

func rawWrite(fd uintptr, p []byte) (int, error) { return rawTransfer(unix.SYS_SENDTO, fd, p) }

func rawTransfer(call, fd uintptr, p []byte) (int, error) {
	return resultOf(syscall.RawSyscall6(call, fd, uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)),
		unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL, 0, 0))
}

// rawEpollWait returns the events that are there already.
func rawEpollWait(fd uintptr, events []unix.EpollEvent) (int, error) {
	return resultOf(syscall.RawSyscall6(unix.SYS_EPOLL_PWAIT, fd, uintptr(unsafe.Pointer(&events[0])), uintptr(len(events)), 0, 0, 0))
}

func resultOf(n, _ uintptr, errno syscall.Errno) (int, error) {
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}
