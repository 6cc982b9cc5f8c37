package memnet

import (
	"bytes"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"
)

// maxPackets is how many packets can wait for their reader. Further ones are lost.
const maxPackets = 1024

type packetConn struct {
	host *Host
	addr netip.AddrPort

	deadlines
	queue  []packet
	closed bool
}

type packet struct {
	data []byte
	from netip.AddrPort
}

// ListenPacket opens a socket for packets at an address such as ":53". Its addresses are of type *net.UDPAddr.
func (h *Host) ListenPacket(address string) (net.PacketConn, error) {
	n := h.network
	n.mu.Lock()
	defer n.mu.Unlock()
	addr, err := h.bindLocked(address, func(a netip.AddrPort) bool { return n.packetConns[a] != nil })
	if err != nil {
		return nil, &net.OpError{Op: "listen", Net: "udp", Err: err}
	}
	p := &packetConn{host: h, addr: addr}
	p.changed = sync.NewCond(&n.mu)
	n.packetConns[addr] = p
	return p, nil
}

func (p *packetConn) LocalAddr() net.Addr { return net.UDPAddrFromAddrPort(p.addr) }

func (p *packetConn) opError(op string, err error) error {
	return &net.OpError{Op: op, Net: "udp", Source: p.LocalAddr(), Err: err}
}

func (p *packetConn) WriteTo(b []byte, addr net.Addr) (int, error) {
	n := p.host.network
	n.mu.Lock()
	defer n.mu.Unlock()
	to, err := p.host.resolveLocked(addr.String())
	switch {
	case p.closed:
		return 0, p.opError("write", net.ErrClosed)
	case isExpired(p.writeDeadline):
		return 0, p.opError("write", os.ErrDeadlineExceeded)
	case err != nil:
		return 0, p.opError("write", err)
	case n.blockedLocked(p.addr, to):
		return len(b), nil
	}
	n.countLocked(p.addr, to, len(b))
	sent := packet{data: bytes.Clone(b), from: p.addr}
	if n.latency == 0 {
		n.deliverLocked(sent, to)
		return len(b), nil
	}
	time.AfterFunc(n.latency, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.deliverLocked(sent, to)
	})
	return len(b), nil
}

func (n *Network) deliverLocked(sent packet, to netip.AddrPort) {
	if p := n.packetConns[to]; p != nil && len(p.queue) < maxPackets && n.faultsLocked(sent.from, to)&(refused|swallowed) == 0 {
		p.queue = append(p.queue, sent)
		p.changed.Broadcast()
	}
}

func (p *packetConn) ReadFrom(b []byte) (int, net.Addr, error) {
	n := p.host.network
	n.mu.Lock()
	defer n.mu.Unlock()
	for {
		switch {
		case p.closed:
			return 0, nil, p.opError("read", net.ErrClosed)
		case isExpired(p.readDeadline):
			return 0, nil, p.opError("read", os.ErrDeadlineExceeded)
		}
		if i := slices.IndexFunc(p.queue, func(k packet) bool { return n.faultsLocked(k.from, p.addr)&frozen == 0 }); i >= 0 {
			next := p.queue[i]
			p.queue = slices.Delete(p.queue, i, i+1)
			return copy(b, next.data), net.UDPAddrFromAddrPort(next.from), nil
		}
		p.waitLocked(p.readDeadline)
	}
}

func (p *packetConn) Close() error {
	p.changed.L.Lock()
	defer p.changed.L.Unlock()
	if p.closed {
		return p.opError("close", net.ErrClosed)
	}
	p.closeLocked()
	return nil
}

func (p *packetConn) closeLocked() {
	p.closed = true
	delete(p.host.network.packetConns, p.addr)
	p.changed.Broadcast()
}
