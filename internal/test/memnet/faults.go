package memnet

import (
	"net/netip"
)

// Scope is the traffic that a fault applies to, in both directions. Begin with a [Host], and narrow it down:
//
//	a.Swallow()                     // nothing reaches a or leaves it
//	a.With(b).Port(7946).Swallow()  // a and b cannot gossip with each other
type Scope struct {
	network *Network
	host    netip.Addr
	other   netip.Addr // zero: any host
	port    uint16     // of either end; zero: any port
	remote  uint16     // the port of the other end; zero: any port
}

// With narrows s to the traffic with one other host.
func (s Scope) With(other *Host) Scope {
	s.other = other.host
	return s
}

// Port narrows s to the traffic that has this port at either end.
func (s Scope) Port(port uint16) Scope {
	s.port = port
	return s
}

// RemotePort narrows s to the traffic that has this port at the other end: the connections that the host has dialled
// there, and not those that it has accepted on the same port of its own.
func (s Scope) RemotePort(port uint16) Scope {
	s.remote = port
	return s
}

func (s Scope) covers(a, b netip.AddrPort) bool {
	if a.Addr() != s.host {
		a, b = b, a
	}
	return a.Addr() == s.host && (!s.other.IsValid() || b.Addr() == s.other) &&
		(s.port == 0 || a.Port() == s.port || b.Port() == s.port) && (s.remote == 0 || b.Port() == s.remote)
}

// fault is a set of lasting faults.
type fault uint8

const (
	refused fault = 1 << iota
	swallowed
	frozen
)

// Refuse makes dials fail with ECONNREFUSED and loses packets, until Heal. Open connections go on; see [Scope.Cut].
func (s Scope) Refuse() { s.addFault(refused) }

// Swallow lets nothing through and tells nobody, until Heal: a cable is pulled, or a machine has lost its power.
func (s Scope) Swallow() { s.addFault(swallowed) }

// Freeze holds everything back until Heal, as when the host's process is stopped: its kernel still accepts connections
// and queues packets.
func (s Scope) Freeze() { s.addFault(frozen) }

func (s Scope) addFault(f fault) {
	s.network.mu.Lock()
	defer s.network.mu.Unlock()
	s.network.faults[s] |= f
}

// Cut resets the open connections at both ends, and loses what is on its way. New connections work.
func (s Scope) Cut() {
	s.network.mu.Lock()
	defer s.network.mu.Unlock()
	for c := range s.network.conns {
		if s.covers(c.local, c.remote) {
			c.resetLocked()
		}
	}
}

// Heal ends the faults that were given to this very scope.
func (s Scope) Heal() {
	s.network.mu.Lock()
	defer s.network.mu.Unlock()
	delete(s.network.faults, s)
	s.network.resumeLocked()
}

// Heal ends all faults.
func (n *Network) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.faults)
	n.resumeLocked()
}

// faultsLocked returns the faults of the traffic between two addresses.
func (n *Network) faultsLocked(a, b netip.AddrPort) (all fault) {
	for s, f := range n.faults {
		if s.covers(a, b) {
			all |= f
		}
	}
	return all
}

// blockedLocked reports whether a dial or a packet goes nowhere. A frozen host can be reached, but sends nothing.
func (n *Network) blockedLocked(from, to netip.AddrPort) bool {
	for s, f := range n.faults {
		if s.covers(from, to) && (f&swallowed != 0 || (f&frozen != 0 && s.host == from.Addr())) {
			return true
		}
	}
	return false
}

// resumeLocked lets everything go on that no fault holds back any more.
func (n *Network) resumeLocked() {
	for c := range n.conns {
		c.transmitLocked()
	}
	for _, p := range n.packetConns {
		p.changed.Broadcast()
	}
	close(n.changed)
	n.changed = make(chan struct{})
}
