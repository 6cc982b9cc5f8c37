package balancer

import (
	"net"
	"testing"
)

// The failure belongs to the cookie that the browser's upgrade was given, and not to its address.
func TestFailureOfANewBrowserDivertsNoNeighboursWebSocket(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	s := &scriptedSocket{upgrades: make(chan net.Conn, 1)}
	s.first = newFakeComet(t, "first", rawSocket(s.upgrades))
	s.second = newFakeComet(t, "second", rawSocket(s.upgrades))
	s.testBalancer = startWithFastPathIf(t, true, quickConfig(), s.first, s.second)
	s.open("User-Agent: Mozilla/5.0\r\n")
	s.sendToComet(handshakeBody)
	s.sendFromComet(refusedHandshake("503::no_database"))
	s.expectFrame("1 503::no_database")
	s.open("")
	s.sendToComet(handshakeBody) // This fails unless the server of the upgrade gets the handshake.
}
