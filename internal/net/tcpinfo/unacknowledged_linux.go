package tcpinfo

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

func sendQueueLen(fd uintptr) int {
	var n uint32 // It stays 0 if the call fails. The call cannot block, so the scheduler need not know of it.
	_, _, _ = unix.RawSyscall(unix.SYS_IOCTL, fd, unix.SIOCOUTQ, uintptr(unsafe.Pointer(&n)))
	return int(n)
}
