package park

import (
	"crypto/tls"
	"net"

	"github.com/halleycomet/halley/internal/net/netpoll"
)

// secured adds the methods by which the HTTP server recognises a TLS connection.
type secured struct {
	*Conn
	tlsConn *netpoll.TLS
}

// forServer is the connection as the HTTP server is to see it.
func (c *Conn) forServer() net.Conn {
	if over, ok := c.Conn.(*netpoll.TLS); ok {
		return &secured{c, over}
	}
	return c
}

// connOf returns the Conn behind a result of forServer, or nil for any other connection.
func connOf(conn net.Conn) *Conn {
	switch c := conn.(type) {
	case *Conn:
		return c
	case *secured:
		return c.Conn
	}
	return nil
}

// Handshake is called whenever the HTTP server begins to serve the connection. The first time
// it waits for the client, until the deadline for its request.
func (s *secured) Handshake() error {
	if s.worker == nil {
		s.tlsConn.SetReadDeadline(s.deadline)
	}
	return s.tlsConn.Handshake()
}

// ConnectionState returns the negotiated TLS parameters.
func (s *secured) ConnectionState() tls.ConnectionState { return s.tlsConn.ConnectionState() }
