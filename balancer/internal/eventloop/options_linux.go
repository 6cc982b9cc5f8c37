package eventloop

import (
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// tcpOptions are those that package net gives each connection.
var tcpOptions = [...]struct{ level, name, value int32 }{
	{unix.IPPROTO_TCP, unix.TCP_NODELAY, 1},
	{unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, 15},
	{unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, 15},
	{unix.IPPROTO_TCP, unix.TCP_KEEPCNT, 9},
	{unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1},
}

// setTCPOptions sets tcpOptions. As in package net, a failure is no reason not to use the socket.
func setTCPOptions(fd uintptr) {
	for _, o := range tcpOptions {
		_, _, _ = syscall.RawSyscall6(unix.SYS_SETSOCKOPT, fd, uintptr(o.level), uintptr(o.name), uintptr(unsafe.Pointer(&o.value)), unsafe.Sizeof(o.value), 0)
	}
}

// hasTCPOptions reports whether a socket has all of tcpOptions.
func hasTCPOptions(fd int) bool {
	for _, o := range tcpOptions {
		if value, err := unix.GetsockoptInt(fd, int(o.level), int(o.name)); err != nil || value != int(o.value) {
			return false
		}
	}
	return true
}
