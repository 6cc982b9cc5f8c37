package accept

import "net"

// Exclusive is a listener that a program leaves entirely to its server: it has the default TCP options, and the program neither
// sets a deadline nor closes it to stop the server. The server may therefore accept from the socket without package net.
type Exclusive struct{ *net.TCPListener }

// MarkExclusive returns ln as an [Exclusive], or unchanged if it is not a plain TCP listener.
func MarkExclusive(ln net.Listener) net.Listener {
	if tcp, ok := ln.(*net.TCPListener); ok {
		return Exclusive{tcp}
	}
	return ln
}
