package memnet

import (
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/halleycomet/halley/internal/net/testhook"
)

// Network connects hosts. Use it only in the bubble in which it was created.
type Network struct {
	mu sync.Mutex
	// Guarded by mu, like all state of hosts and sockets.
	latency     time.Duration
	hosts       map[string]*Host // the newest of each name
	listeners   map[netip.AddrPort]*listener
	packetConns map[netip.AddrPort]*packetConn
	conns       map[*Conn]struct{} // open, or with something left to send
	faults      map[Scope]fault
	changed     chan struct{}    // closed and replaced when hanging dials should look again
	sent        map[uint16]int64 // bytes, by the lower of their two ports
}

// New returns a network on which everything takes latency to arrive.
func New(latency time.Duration) *Network {
	return &Network{
		latency: latency, hosts: make(map[string]*Host), listeners: make(map[netip.AddrPort]*listener),
		packetConns: make(map[netip.AddrPort]*packetConn), conns: make(map[*Conn]struct{}),
		faults: make(map[Scope]fault), changed: make(chan struct{}), sent: make(map[uint16]int64),
	}
}

// SetLatency changes how long everything takes to arrive that is sent from now on.
func (n *Network) SetLatency(latency time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.latency = latency
}

// Close ends all faults and kills all hosts, so that nothing waits for the network any more.
func (n *Network) Close() {
	n.Heal()
	n.mu.Lock()
	hosts := slices.Collect(maps.Values(n.hosts))
	n.mu.Unlock()
	for _, h := range hosts {
		h.Kill()
	}
}

// Traffic returns how many connections to a port are open, and how many bytes have been sent to it and from it, on all
// hosts. It counts the payload of connections and packets. The port must be below those that hosts choose themselves.
func (n *Network) Traffic(port uint16) (conns int, sent int64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c := range n.conns {
		if c.remote.Port() == port && !c.closed && !c.gotReset {
			conns++
		}
	}
	return conns, n.sent[port]
}

// countLocked adds bytes to the traffic between two addresses.
func (n *Network) countLocked(a, b netip.AddrPort, bytes int) {
	n.sent[min(a.Port(), b.Port())] += int64(bytes)
}

// Host is a machine, as one process on it sees it. Its Scope is all of its traffic.
type Host struct {
	Scope
	name string

	lastPort uint16
	killed   bool
}

var _ testhook.Host = (*Host)(nil)

// Localhost is the name of the host whose address is 127.0.0.1. Like a Linux machine, it can bind all of 127.0.0.0/8.
const Localhost = "localhost"

// Host returns the host of that name, which it creates if there is none. After [Host.Kill] it returns a new Host with
// the same address and the same faults, for the next process.
func (n *Network) Host(name string) *Host {
	n.mu.Lock()
	defer n.mu.Unlock()
	h := n.hosts[name]
	switch {
	case h == nil && name == Localhost:
		h = &Host{Scope: Scope{network: n, host: netip.AddrFrom4([4]byte{127, 0, 0, 1})}, name: name}
	case h == nil:
		i := len(n.hosts) + 1
		h = &Host{Scope: Scope{network: n, host: netip.AddrFrom4([4]byte{10, byte(i >> 16), byte(i >> 8), byte(i)})}, name: name}
	case h.killed:
		h = &Host{Scope: h.Scope, name: name, lastPort: h.lastPort}
	}
	n.hosts[name] = h
	return h
}

// Name returns the name under which other hosts can dial h.
func (h *Host) Name() string { return h.name }

// Addr returns "ip:port".
func (h *Host) Addr(port uint16) string { return netip.AddrPortFrom(h.host, port).String() }

// Kill closes all sockets of h, as the kernel does when a process dies. The goroutines that still use h cannot open new
// ones, so no other host hears from them again.
func (h *Host) Kill() {
	n := h.network
	n.mu.Lock()
	defer n.mu.Unlock()
	h.killed = true
	for _, l := range n.listeners {
		if l.host == h {
			l.closeLocked()
		}
	}
	for _, p := range n.packetConns {
		if p.host == h {
			p.closeLocked()
		}
	}
	for c := range n.conns {
		if c.host == h {
			c.closeLocked()
		}
	}
	n.resumeLocked()
}

// resolveLocked turns "host:port" into an address. An empty or unspecified host is h itself.
func (h *Host) resolveLocked(address string) (netip.AddrPort, error) {
	name, portText, err := net.SplitHostPort(address)
	if err != nil {
		return netip.AddrPort{}, err
	}
	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil {
		return netip.AddrPort{}, &net.AddrError{Err: "invalid port", Addr: address}
	}
	ip, err := netip.ParseAddr(name)
	switch named := h.network.hosts[name]; {
	case name == "" || ip.IsUnspecified():
		ip = h.host
	case named != nil:
		ip = named.host
	case err != nil:
		return netip.AddrPort{}, &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
	}
	return netip.AddrPortFrom(ip.Unmap(), uint16(port)), nil
}

// bindLocked returns the address for a new socket of h. Port 0 stands for a free port.
func (h *Host) bindLocked(address string, taken func(netip.AddrPort) bool) (netip.AddrPort, error) {
	addr, err := h.resolveLocked(address)
	switch {
	case err != nil:
		return addr, err
	case h.killed:
		return addr, net.ErrClosed
	case !h.owns(addr.Addr()):
		return addr, fmt.Errorf("bind %v: %w", addr, syscall.EADDRNOTAVAIL)
	case addr.Port() == 0:
		return h.freePortLocked(addr.Addr()), nil
	case taken(addr):
		return addr, fmt.Errorf("bind %v: %w", addr, syscall.EADDRINUSE)
	}
	return addr, nil
}

// owns reports whether h can bind an address.
func (h *Host) owns(ip netip.Addr) bool {
	return ip == h.host || (h.host.IsLoopback() && ip.Is4() && ip.IsLoopback())
}

// firstFreePort is the lowest port that a host chooses by itself.
const firstFreePort = 32768

// freePortLocked returns the next port on which nothing listens. Ports are used in turn.
func (h *Host) freePortLocked(ip netip.Addr) netip.AddrPort {
	for {
		h.lastPort = max(h.lastPort+1, firstFreePort)
		addr := netip.AddrPortFrom(ip, h.lastPort)
		if h.network.listeners[addr] == nil && h.network.packetConns[addr] == nil {
			return addr
		}
	}
}
