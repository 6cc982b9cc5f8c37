package balancer

import (
	"errors"
	"io"
	"net"
	"syscall"

	"github.com/halleycomet/halley/balancer/internal/eventloop"
	"github.com/halleycomet/halley/internal/net/testhook"
)

// tcpConn is a client's [eventloop.Conn], or its counterpart on the simulated network of a test.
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
	case *net.TCPConn, *eventloop.BareConn, testhook.Conn:
		tcp, ok := conn.(tcpConn)
		return tcp, ok
	}
	return nil, false
}

// kernelSocket is the connection if that is a *net.TCPConn, and otherwise nil. A clientConn embeds it one level below its
// tcpConn. So it supplies only the remaining methods, such as SetKeepAlive, which a program's own handler may look for.
type kernelSocket struct{ *net.TCPConn }

// SyscallConn implements [syscall.Conn].
func (c *clientConn) SyscallConn() (syscall.RawConn, error) {
	if socket := plainTCP(c); socket != nil {
		return socket.SyscallConn()
	}
	return nil, errors.ErrUnsupported
}

func newClientConn(tcp tcpConn, clients *connSet) *clientConn {
	c := &clientConn{tcpConn: tcp, clients: clients}
	c.TCPConn, _ = tcp.(*net.TCPConn)
	return c
}

// withoutLayers returns the TCP connection below a client's connection, or conn itself if it is of another kind.
func withoutLayers(conn net.Conn) net.Conn {
	if c := clientConnOf(conn); c != nil {
		return c.tcpConn
	}
	return conn
}
