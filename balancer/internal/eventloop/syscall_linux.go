package eventloop

import (
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Non-blocking socket calls use RawSyscall. Otherwise the scheduler would prepare for a blocking call,
// which accounts for a twentieth of each call's cost. It would also wake the runtime's monitor thread.

// nothing is where an empty slice points.
var nothing byte

func bufferPointer(p []byte) unsafe.Pointer {
	if len(p) == 0 {
		return unsafe.Pointer(&nothing)
	}
	return unsafe.Pointer(&p[0])
}

// rawPeek returns EAGAIN if there is nothing to read.
func rawPeek(fd int) syscall.Errno {
	var one [1]byte
	for {
		_, _, errno := syscall.RawSyscall6(unix.SYS_RECVFROM, uintptr(fd), uintptr(bufferPointer(one[:])), 1,
			syscall.MSG_PEEK|syscall.MSG_DONTWAIT, 0, 0)
		if errno != syscall.EINTR {
			return errno
		}
	}
}

// rawWake adds to an eventfd.
func rawWake(fd int) {
	one := [8]byte{1}
	// The write fails only after 2^64 calls without a read.
	_, _, _ = syscall.RawSyscall(syscall.SYS_WRITE, uintptr(fd), uintptr(bufferPointer(one[:])), uintptr(len(one)))
}

// pollReadyEvents fetches the ready events without blocking.
func pollReadyEvents(epoll int, events []unix.EpollEvent) (int, error) {
	n, _, errno := syscall.RawSyscall6(syscall.SYS_EPOLL_PWAIT, uintptr(epoll), uintptr(unsafe.Pointer(&events[0])),
		uintptr(len(events)), 0, 0, 0)
	switch errno {
	case 0:
		return int(n), nil
	case syscall.EINTR:
		return 0, nil
	}
	return 0, errno
}

// rawClose closes a socket. Only a linger time could make that block, and the balancer sets none.
func rawClose(fd int) { _, _, _ = syscall.RawSyscall(unix.SYS_CLOSE, uintptr(fd), 0, 0) }
