package eventloop

import (
	"encoding/binary"
	"net"
	"net/netip"
	"strconv"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Non-blocking socket calls use RawSyscall. Otherwise the scheduler would prepare for a blocking call,
// which accounts for a twentieth of each call's cost. It would also wake the runtime's monitor thread.

// rawPeek returns EAGAIN if there is nothing to read.
func rawPeek(fd int) syscall.Errno {
	var one [1]byte
	for {
		_, _, errno := syscall.RawSyscall6(unix.SYS_RECVFROM, uintptr(fd), uintptr(unsafe.Pointer(&one)), 1,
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
	_, _, _ = syscall.RawSyscall(syscall.SYS_WRITE, uintptr(fd), uintptr(unsafe.Pointer(&one)), uintptr(len(one)))
}

// pollReadyEvents fetches the ready events without blocking. A loop waits in Go's poller instead, because blocking in epoll_wait
// costs a fifth more CPU time. A raw epoll_wait, of which the scheduler is not told, would lower latency. But it needs a higher
// GOMAXPROCS, which costs throughput under a CPU quota.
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

// rawShutdown ends what this side sends.
func rawShutdown(fd int) error {
	if _, _, errno := syscall.RawSyscall(unix.SYS_SHUTDOWN, uintptr(fd), unix.SHUT_WR, 0); errno != 0 {
		return errno
	}
	return nil
}

// rawConnect begins to connect a socket that does not block.
func rawConnect(fd int, to *unix.RawSockaddrAny) error {
	if _, _, errno := syscall.RawSyscall(unix.SYS_CONNECT, uintptr(fd), uintptr(unsafe.Pointer(to)), unix.SizeofSockaddrAny); errno != 0 {
		return errno
	}
	return nil
}

// rawAccept returns the next connection of a TCP listener and the address of its peer, or EAGAIN.
func rawAccept(listener int) (int, *net.TCPAddr, syscall.Errno) {
	for {
		// Another process that has the listener may have made it blocking. A raw call that blocked would stop this whole process
		// at the next garbage collection.
		if _, _, errno := syscall.RawSyscall(unix.SYS_FCNTL, uintptr(listener), unix.F_SETFL, unix.O_NONBLOCK); errno != 0 {
			return -1, nil, errno
		}
		var peer unix.RawSockaddrAny
		size := uint32(unix.SizeofSockaddrAny)
		fd, _, errno := syscall.RawSyscall6(unix.SYS_ACCEPT4, uintptr(listener), uintptr(unsafe.Pointer(&peer)),
			uintptr(unsafe.Pointer(&size)), unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0, 0)
		switch errno {
		case 0:
			return int(fd), net.TCPAddrFromAddrPort(addrPortOf(&peer)), 0
		case syscall.EINTR, syscall.ECONNABORTED:
		default:
			return -1, nil, errno
		}
	}
}

// addrPortOf converts an IPv4 or IPv6 address of the kernel.
func addrPortOf(raw *unix.RawSockaddrAny) netip.AddrPort {
	v4 := (*unix.RawSockaddrInet4)(unsafe.Pointer(raw))
	port := binary.BigEndian.Uint16((*[2]byte)(unsafe.Pointer(&v4.Port))[:]) // It is at the same offset in both families.
	if v4.Family == unix.AF_INET {
		return netip.AddrPortFrom(netip.AddrFrom4(v4.Addr), port)
	}
	v6 := (*unix.RawSockaddrInet6)(unsafe.Pointer(raw))
	ip := netip.AddrFrom16(v6.Addr)
	if v6.Scope_id != 0 {
		ip = ip.WithZone(strconv.FormatUint(uint64(v6.Scope_id), 10))
	}
	return netip.AddrPortFrom(ip, port)
}

// sockaddrOf is the inverse of addrPortOf.
func sockaddrOf(addr netip.AddrPort) (raw unix.RawSockaddrAny) {
	v4 := (*unix.RawSockaddrInet4)(unsafe.Pointer(&raw))
	binary.BigEndian.PutUint16((*[2]byte)(unsafe.Pointer(&v4.Port))[:], addr.Port())
	if ip := addr.Addr().Unmap(); ip.Is4() {
		v4.Family, v4.Addr = unix.AF_INET, ip.As4()
		return raw
	}
	v6 := (*unix.RawSockaddrInet6)(unsafe.Pointer(&raw))
	v6.Family, v6.Addr = unix.AF_INET6, addr.Addr().As16()
	if zone := addr.Addr().Zone(); zone != "" {
		if i, err := net.InterfaceByName(zone); err == nil {
			v6.Scope_id = uint32(i.Index)
		}
	}
	return raw
}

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
