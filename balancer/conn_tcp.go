package balancer

import (
	"errors"
	"io"
	"net"
	"syscall"

	"github.com/halleycomet/halley/internal/net/seam"
)

// tcpConn is a client's *net.TCPConn, or its counterpart on the simulated network of a test.
type tcpConn interface {
	net.Conn
	io.ReaderFrom
	io.WriterTo
	CloseWrite() error
	SetLinger(sec int) error
}

// asTCP returns conn if it is a TCP connection without any layer on top.
func asTCP(conn net.Conn) (tcpConn, bool) {
	switch conn.(type) {
	case *net.TCPConn, seam.Conn:
		tcp, ok := conn.(tcpConn)
		return tcp, ok
	}
	return nil, false
}

// socket returns the kernel's connection, or nil if c is simulated. Simulated connections never reach an event loop.
func (c *clientConn) socket() *net.TCPConn {
	tcp, _ := c.tcpConn.(*net.TCPConn)
	return tcp
}

// SyscallConn implements [syscall.Conn].
func (c *clientConn) SyscallConn() (syscall.RawConn, error) {
	if tcp := c.socket(); tcp != nil {
		return tcp.SyscallConn()
	}
	return nil, errors.ErrUnsupported
}

// withoutLayers returns the TCP connection below a client's connection, or conn itself if it is of another kind.
func withoutLayers(conn net.Conn) net.Conn {
	if c := clientConnOf(conn); c != nil {
		return c.tcpConn
	}
	return conn
}
