package tcpinfo

import (
	"errors"
	"net"
	"syscall"
)

// Socket gives access to a descriptor, as [syscall.RawConn] does.
type Socket interface {
	Control(f func(fd uintptr)) error
}

// SocketOf returns the socket of a connection, with or without TLS. If there is none, the result's Control fails.
func SocketOf(conn net.Conn) Socket {
	switch c := conn.(type) {
	case Socket:
		return c
	case interface{ NetConn() net.Conn }:
		return SocketOf(c.NetConn())
	case syscall.Conn:
		if raw, err := c.SyscallConn(); err == nil {
			return raw
		}
	}
	return noSocket{}
}

type noSocket struct{}

func (noSocket) Control(func(uintptr)) error { return errors.ErrUnsupported }
