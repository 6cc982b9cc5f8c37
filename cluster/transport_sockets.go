package cluster

import (
	"bytes"
	"context"
	"errors"
	"log"
	"math"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/halleycomet/halley/internal/net/testhook"
)

// sockets is a node's port for UDP and TCP. Its channels must be read until Shutdown has returned.
type sockets interface {
	GetAutoBindPort() int
	PacketCh() <-chan *memberlist.Packet
	StreamCh() <-chan net.Conn
	WriteToAddress(b []byte, a memberlist.Address) (time.Time, error)
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
	Shutdown() error
}

// kernelSockets are memberlist's, with dials that can be cancelled.
type kernelSockets struct {
	*memberlist.NetTransport
	net.Dialer
}

// bindTries limits the attempts to find a port that is free for both TCP and UDP.
const bindTries = 20

// bindSockets opens the sockets. Port 0 means any port.
func bindSockets(ctx context.Context, ip netip.Addr, port int, logger *log.Logger) (sockets, error) {
	if host := testhook.HostOf(ctx); host != nil {
		return bindSimulated(host, netip.AddrPortFrom(ip, uint16(port)))
	}
	cfg := &memberlist.NetTransportConfig{BindAddrs: []string{ip.String()}, BindPort: port, Logger: logger}
	for try := 1; ; try++ {
		t, err := memberlist.NewNetTransport(cfg)
		if err == nil {
			return &kernelSockets{NetTransport: t}, nil
		}
		if port != 0 || try == bindTries {
			return nil, err
		}
	}
}

// simulatedSockets are those of a host in a test.
type simulatedSockets struct {
	testhook.Host
	tcp     net.Listener
	udp     net.PacketConn
	packets chan *memberlist.Packet
	streams chan net.Conn
	readers sync.WaitGroup
}

func bindSimulated(host testhook.Host, addr netip.AddrPort) (sockets, error) {
	tcp, err := host.Listen(addr.String())
	if err != nil {
		return nil, err
	}
	udp, err := host.ListenPacket(tcp.Addr().String())
	if err != nil {
		return nil, errors.Join(err, tcp.Close())
	}
	s := &simulatedSockets{Host: host, tcp: tcp, udp: udp, packets: make(chan *memberlist.Packet), streams: make(chan net.Conn)}
	s.readers.Go(func() {
		for conn, err := tcp.Accept(); err == nil; conn, err = tcp.Accept() {
			s.streams <- conn
		}
	})
	s.readers.Go(func() {
		buf := make([]byte, math.MaxUint16)
		for n, from, err := udp.ReadFrom(buf); err == nil; n, from, err = udp.ReadFrom(buf) {
			s.packets <- &memberlist.Packet{Buf: bytes.Clone(buf[:n]), From: from, Timestamp: time.Now()}
		}
	})
	return s, nil
}

func (s *simulatedSockets) GetAutoBindPort() int                { return s.tcp.Addr().(*net.TCPAddr).Port }
func (s *simulatedSockets) PacketCh() <-chan *memberlist.Packet { return s.packets }
func (s *simulatedSockets) StreamCh() <-chan net.Conn           { return s.streams }

func (s *simulatedSockets) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	to, err := netip.ParseAddrPort(a.Addr)
	if err == nil {
		_, err = s.udp.WriteTo(b, net.UDPAddrFromAddrPort(to))
	}
	return time.Now(), err
}

func (s *simulatedSockets) Shutdown() error {
	// Both are closed already if the host was killed.
	_, _ = s.tcp.Close(), s.udp.Close()
	s.readers.Wait()
	return nil
}
