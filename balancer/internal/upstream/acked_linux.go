package upstream

import (
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/halleycomet/halley/balancer/internal/eventloop"
)

// Acked returns how many bytes the peer has acknowledged on an outgoing connection (tcpi_bytes_acked,
// since Linux 4.2). The count survives a reset. Linux counts our SYN as one byte, so 0 means that the
// system does not count (gVisor, older kernels), not that the request is unread.
func Acked(raw interface{ Control(func(fd uintptr)) error }) (n uint64, known bool) {
	err := raw.Control(func(fd uintptr) { n = bytesAcked(fd) })
	return n, n > 0 && err == nil
}

// ackedInLoop is Acked for a socket in an event loop. It allocates less, because it avoids the interface
// call.
func ackedInLoop(s *eventloop.Socket) (n uint64, known bool) {
	err := s.Control(func(fd uintptr) { n = bytesAcked(fd) })
	return n, n > 0 && err == nil
}

// bytesAcked returns 0 if the call fails. That cannot block, so the scheduler need not know of it.
func bytesAcked(fd uintptr) uint64 {
	var info unix.TCPInfo
	size := uint32(unix.SizeofTCPInfo)
	_, _, _ = unix.RawSyscall6(unix.SYS_GETSOCKOPT, fd, unix.IPPROTO_TCP, unix.TCP_INFO, uintptr(unsafe.Pointer(&info)), uintptr(unsafe.Pointer(&size)), 0)
	return info.Bytes_acked
}
