package testenv

import (
	"fmt"
	"syscall"

	"golang.org/x/sys/unix"
)

// reservePort keeps a port with a socket that is bound but never listens. It binds without SO_REUSEADDR, which
// fails if any process has the port. It sets the option afterwards, which admits a server that sets it too,
// as those of Go, Java, Node, HAProxy, nginx and Docker do.
func reservePort(port int) (release func(), err error) {
	// A child forked now would keep the UDP socket bound until its exec.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	tcp, err := bindTo(unix.SOCK_STREAM, port)
	if err != nil {
		return nil, err
	}
	// UDP is only probed, and only now that the port is known to be no other test's.
	udp, err := bindTo(unix.SOCK_DGRAM, port)
	if err == nil {
		unix.Close(udp)
		err = unix.SetsockoptInt(tcp, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1)
	}
	if err != nil {
		unix.Close(tcp)
		return nil, err
	}
	return func() { unix.Close(tcp) }, nil
}

func bindTo(kind, port int) (fd int, err error) {
	if fd, err = unix.Socket(unix.AF_INET, kind|unix.SOCK_CLOEXEC, 0); err != nil {
		return -1, fmt.Errorf("socket: %w", err)
	}
	if err := unix.Bind(fd, &unix.SockaddrInet4{Port: port}); err != nil {
		unix.Close(fd)
		return -1, fmt.Errorf("bind port %d: %w", port, err)
	}
	return fd, nil
}
