// Package tcpinfo asks the kernel what it knows of a TCP connection, without reading from it, and limits what the kernel buffers.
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

// Unacknowledged returns how many written bytes the peer has not acknowledged, even after a reset. A FIN counts as one.
// The result is 0 if the socket is closed, or if the system does not tell.
func Unacknowledged(s Socket) (n int) {
	_ = s.Control(func(fd uintptr) { n = sendQueueLen(fd) }) // It fails only if the socket is closed.
	return n
}

// UnacknowledgedOn is [Unacknowledged] for a connection, with or without TLS.
func UnacknowledgedOn(conn net.Conn) int { return Unacknowledged(SocketOf(conn)) }
