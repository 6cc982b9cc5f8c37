package tcpinfo

import "net"

// Unacknowledged returns how many written bytes the peer has not acknowledged, even after a reset. A FIN counts as one.
// The result is 0 if the socket is closed, or if the system does not tell.
func Unacknowledged(s Socket) (n int) {
	_ = s.Control(func(fd uintptr) { n = sendQueueLen(fd) }) // It fails only if the socket is closed.
	return n
}

// UnacknowledgedOn is [Unacknowledged] for a connection, with or without TLS.
func UnacknowledgedOn(conn net.Conn) int { return Unacknowledged(SocketOf(conn)) }
