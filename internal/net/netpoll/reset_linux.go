package netpoll

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/halleycomet/halley/internal/net/testhook"
)

// WasReset reports whether the peer has reset a connection that this side has not shut down. A late reader can
// still read data sent before the reset, but the peer has abandoned that data.
//
// The socket error cannot be used for this, since only the first read or write reports it.
func WasReset(conn net.Conn) bool {
	for {
		switch c := conn.(type) {
		case interface{ UnsafeConn() net.Conn }: // one that can be parked, or was hijacked
			conn = c.UnsafeConn()
		case interface{ NetConn() net.Conn }: // of TLS
			conn = c.NetConn()
		case syscall.Conn:
			raw, err := c.SyscallConn()
			if err != nil {
				return false
			}
			o := sysOps.Get().(*sysOp)
			defer o.release()
			return raw.Control(o.poll) == nil && o.ready[0].Revents&unix.POLLHUP != 0
		case testhook.Conn:
			return c.WasReset()
		default:
			return false
		}
	}
}
