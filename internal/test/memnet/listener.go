package memnet

import (
	"context"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"
)

type listener struct {
	host *Host
	addr netip.AddrPort

	changed *sync.Cond
	backlog []*Conn
	closed  bool
}

// Listen listens for connections at an address such as ":80".
func (h *Host) Listen(address string) (net.Listener, error) {
	n := h.network
	n.mu.Lock()
	defer n.mu.Unlock()
	addr, err := h.bindLocked(address, func(a netip.AddrPort) bool { return n.listeners[a] != nil })
	if err != nil {
		return nil, &net.OpError{Op: "listen", Net: "tcp", Err: err}
	}
	l := &listener{host: h, addr: addr, changed: sync.NewCond(&n.mu)}
	n.listeners[addr] = l
	return l, nil
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.addr) }

func (l *listener) Accept() (net.Conn, error) {
	l.changed.L.Lock()
	defer l.changed.L.Unlock()
	for len(l.backlog) == 0 {
		if l.closed {
			return nil, &net.OpError{Op: "accept", Net: "tcp", Addr: l.Addr(), Err: net.ErrClosed}
		}
		l.changed.Wait()
	}
	c := l.backlog[0]
	l.backlog = l.backlog[1:]
	return c, nil
}

// Close resets the connections that were not accepted.
func (l *listener) Close() error {
	l.changed.L.Lock()
	defer l.changed.L.Unlock()
	if l.closed {
		return &net.OpError{Op: "close", Net: "tcp", Addr: l.Addr(), Err: net.ErrClosed}
	}
	l.closeLocked()
	return nil
}

func (l *listener) closeLocked() {
	for _, c := range l.backlog {
		c.resetOnClose = true
		c.closeLocked()
	}
	l.closed, l.backlog = true, nil
	delete(l.host.network.listeners, l.addr)
	l.changed.Broadcast()
}

// DialContext is that of a net.Dialer, for TCP. The address may have the name of a host. The connection is a [*Conn].
func (h *Host) DialContext(ctx context.Context, _, address string) (net.Conn, error) {
	return h.DialFrom(ctx, h.host, address)
}

// DialFrom implements [testhook.Host].
func (h *Host) DialFrom(ctx context.Context, source netip.Addr, address string) (net.Conn, error) {
	const network = "tcp"
	if !h.owns(source) {
		return nil, &net.OpError{Op: "dial", Net: network, Err: os.NewSyscallError("bind", syscall.EADDRNOTAVAIL)}
	}
	n := h.network
	n.mu.Lock()
	to, err := h.resolveLocked(address)
	from := h.freePortLocked(source)
	roundTrip := 2 * n.latency
	n.mu.Unlock()
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	select {
	case <-time.After(roundTrip):
	case <-ctx.Done():
	}
	for {
		c, retry, err := h.tryConnect(ctx, from, to)
		if err != nil {
			return nil, &net.OpError{Op: "dial", Net: network, Addr: net.TCPAddrFromAddrPort(to), Err: err}
		}
		if c != nil {
			return c, nil
		}
		select {
		case <-retry:
		case <-ctx.Done():
		}
	}
}

// tryConnect returns a connection, an error, or a channel that tells when to try again.
func (h *Host) tryConnect(ctx context.Context, from, to netip.AddrPort) (*Conn, <-chan struct{}, error) {
	n := h.network
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.listeners[to]
	switch {
	case ctx.Err() != nil:
		return nil, nil, ctx.Err()
	case h.killed:
		return nil, nil, net.ErrClosed
	case n.blockedLocked(from, to):
		return nil, n.changed, nil
	case l == nil || n.faultsLocked(from, to)&refused != 0:
		return nil, nil, os.NewSyscallError("connect", syscall.ECONNREFUSED)
	}
	client, server := h.newConnLocked(from, to), l.host.newConnLocked(to, from)
	client.peer, server.peer = server, client
	l.backlog = append(l.backlog, server)
	l.changed.Broadcast()
	return client, nil, nil
}
