package tunnel

import "net"

// ResetConn resets a connection that is no longer needed, so that the kernel discards unsent data instead of
// keeping it.
func ResetConn(c net.Conn) {
	if s, ok := c.(interface{ Abort() }); ok {
		s.Abort()
		return
	}
	if over, ok := c.(interface{ NetConn() net.Conn }); ok { // a TLS connection
		ResetConn(over.NetConn())
		return
	}
	if l, ok := c.(interface{ SetLinger(sec int) error }); ok {
		_ = l.SetLinger(0) // on failure, the kernel closes in the usual way
	}
	c.Close()
}

// CloseWrite half-closes c, or closes it if it does not support that.
func CloseWrite(c net.Conn) {
	if half, ok := c.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite() // fails if the connection has already ended
		return
	}
	c.Close()
}
