//go:build !linux

package testenv

import (
	"fmt"
	"net"
	"sync"
)

// held has the ports of this process's tests as its keys.
var held sync.Map

// reservePort keeps a port from the other tests of this process. Bound sockets share a port by other rules here
// than on Linux, so none is kept open: another test process may draw the same port, though rarely.
func reservePort(port int) (release func(), err error) {
	if _, taken := held.LoadOrStore(port, true); taken {
		return nil, fmt.Errorf("port %d belongs to another test", port)
	}
	if err := probePort(port); err != nil {
		held.Delete(port)
		return nil, err
	}
	return func() { held.Delete(port) }, nil
}

func probePort(port int) error {
	loopback := net.IPv4(127, 0, 0, 1)
	tcp, err := net.ListenTCP("tcp", &net.TCPAddr{IP: loopback, Port: port})
	if err != nil {
		return err
	}
	defer tcp.Close()
	udp, err := net.ListenUDP("udp", &net.UDPAddr{IP: loopback, Port: port})
	if err != nil {
		return err
	}
	return udp.Close()
}
