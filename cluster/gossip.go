package cluster

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

// gossip wraps a running memberlist in the few operations that this package needs.
type gossip struct {
	// Fixed after construction.
	list         *memberlist.Memberlist
	transport    *transport
	bound        netip.AddrPort
	began        time.Time
	maxProbeTime time.Duration // how long a probe can take
	probeTimeout time.Duration // how long a probe waits before it asks others

	lastProbeFailure atomic.Int64 // when a probe last got no direct answer, nanoseconds after began; 0: never
}

// delegate implements memberlist's callbacks. It is called under memberlist's lock.
type delegate struct {
	local  *localNode
	inbox  *inbox
	onKill func() // nil: this node is not killed by others
}

var (
	_ memberlist.Delegate      = delegate{}
	_ memberlist.EventDelegate = delegate{}
)

func (d delegate) NodeMeta(int) []byte            { return d.local.takeMeta() }
func (delegate) GetBroadcasts(int, int) [][]byte  { return nil }
func (delegate) LocalState(bool) []byte           { return nil }
func (delegate) MergeRemoteState([]byte, bool)    {}
func (d delegate) NotifyJoin(n *memberlist.Node)  { d.inbox.put(eventOf(n, false)) }
func (d delegate) NotifyLeave(n *memberlist.Node) { d.inbox.put(eventOf(n, true)) }

// NotifyMsg handles the user messages, and ignores kinds added by later releases.
func (d delegate) NotifyMsg(b []byte) {
	switch {
	case len(b) < 2:
	case b[0] == messageGoodbye:
		d.inbox.put(event{member: string(b[1:]), goodbye: true})
	case b[0] == messageSent:
		d.local.deliverMessage(b[1:])
	case b[0] == messageKill && d.onKill != nil && string(b[1:]) == d.local.node.memberName():
		go d.onKill()
	}
}

func (d delegate) NotifyUpdate(n *memberlist.Node) { d.inbox.put(eventOf(n, false)) }

// eventOf copies n, which memberlist owns, into an event.
func eventOf(n *memberlist.Node, gone bool) event {
	return event{member: n.Name, addr: n.Address(), meta: append([]byte(nil), n.Meta...), gone: gone}
}

// startGossip binds, and begins to listen and to gossip.
func startGossip(ctx context.Context, cfg *Config, d delegate, out *gossipLog) (*gossip, error) {
	host, port, _ := splitAddr(cfg.Bind, 0)
	ip, err := resolveOne(ctx, host)
	if err != nil {
		return nil, fmt.Errorf("cluster: bind %q: %w", cfg.Bind, err)
	}
	logger := log.New(out, "", 0)
	inner, err := bindSockets(ctx, ip, port, logger)
	if err != nil {
		return nil, fmt.Errorf("cluster: bind %q: %w", cfg.Bind, err)
	}
	bound := netip.AddrPortFrom(ip, uint16(inner.GetAutoBindPort()))
	advertise, err := advertiseAddr(ctx, cfg.Advertise, bound)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("cluster: advertise %q: %w", cfg.Advertise, err), inner.Shutdown())
	}
	t := &transport{
		net: inner, advertise: advertise, maxStreams: cfg.MaxStreams, counters: out.counters,
	}
	t.startAccepting()
	g := &gossip{
		transport: t, bound: bound, began: time.Now(),
		maxProbeTime: cfg.ProbeInterval * time.Duration(cfg.MaxSlowdown), probeTimeout: cfg.ProbeTimeout,
	}
	g.list, err = memberlist.Create(g.memberlistConfig(cfg, d, logger))
	if err != nil {
		return nil, errors.Join(fmt.Errorf("cluster: start gossip: %w", err), t.Shutdown())
	}
	return g, nil
}

// memberlistConfig translates cfg into a memberlist configuration.
func (g *gossip) memberlistConfig(cfg *Config, d delegate, logger *log.Logger) *memberlist.Config {
	m := memberlist.DefaultLANConfig()
	m.Name = memberName(cfg.Name, cfg.Tag)
	m.Transport = g.transport
	m.BindAddr, m.BindPort = g.bound.Addr().String(), int(g.bound.Port())
	m.Label = cfg.Label
	m.ProbeInterval, m.ProbeTimeout = cfg.ProbeInterval, cfg.ProbeTimeout
	m.SuspicionMult, m.SuspicionMaxTimeoutMult = cfg.SuspicionMult, 2
	m.AwarenessMaxMultiplier = cfg.MaxSlowdown
	m.GossipInterval, m.GossipToTheDeadTime = cfg.GossipInterval, cfg.DeadGossip
	m.PushPullInterval, m.TCPTimeout = cfg.SyncInterval, cfg.StreamTimeout
	m.Delegate, m.Events = d, d
	m.EnableCompression = false // nothing here is large, and pings are many
	m.Logger = logger
	if len(cfg.Keys) > 0 {
		// Validate has checked the lengths, which is all that can be wrong.
		m.Keyring, _ = memberlist.NewKeyring(cfg.Keys, cfg.Keys[0])
	}
	// memberlist calls this when a probe gets no direct answer. Record the time for stop.
	m.DisableTcpPingsForNode = func(string) bool {
		g.lastProbeFailure.Store(int64(time.Since(g.began)))
		return false
	}
	return m
}

// advertisedAddr is the address that others use.
func (g *gossip) advertisedAddr() string { return g.transport.advertise.String() }

// join dials one address, "ip:port", and exchanges the full state. When it returns
// without an error, every node that the other knows has gone through the inbox.
func (g *gossip) join(addr string) error {
	_, err := g.list.Join([]string{addr})
	if err != nil {
		// memberlist lists errors over several lines.
		return errors.New(strings.TrimPrefix(strings.Join(strings.Fields(err.Error()), " "), "1 error occurred: * "))
	}
	return nil
}

// broadcastMeta broadcasts this node's current metadata, and waits up to wait for it to be sent.
func (g *gossip) broadcastMeta(wait time.Duration) {
	_ = g.list.UpdateNode(max(wait, time.Millisecond)) // an error only means that the wait timed out
}

// The kinds of user messages; doc.go has their form.
const (
	messageGoodbye = 1
	messageKill    = 2
	messageSent    = 3
)

// sendKill sends the kill message to the node with this member name.
func (g *gossip) sendKill(member string) error {
	for _, n := range g.list.Members() {
		if n.Name == member {
			return g.list.SendReliable(n, append([]byte{messageKill}, member...))
		}
	}
	return fmt.Errorf("cluster: %s is gone", member)
}

// pingTries is how many pings a node must miss to count as silent, because a packet can be lost or late.
const pingTries = 8

// ping reports whether a node responds. Another incarnation at its address does not, because the ping names the member.
func (g *gossip) ping(n *Node) bool {
	addr, err := netip.ParseAddrPort(n.Addr)
	if err != nil {
		return false
	}
	for range pingTries {
		if _, err := g.list.Ping(n.memberName(), net.UDPAddrFromAddrPort(addr)); err == nil {
			return true
		}
	}
	return false
}

// sendGoodbyes sends a goodbye directly to each address. Gossip spreads randomly, so the Leaving state
// may be overtaken by the leave message, which does not show whether the departure was graceful.
func (g *gossip) sendGoodbyes(member string, addrs []string) {
	msg := append([]byte{messageGoodbye}, member...)
	for _, addr := range addrs {
		// An error is a lost packet, which is possible anyway.
		_ = g.list.SendToAddress(memberlist.Address{Addr: addr}, msg)
	}
}

// leave departs, and waits at most wait for it to be sent.
func (g *gossip) leave(wait time.Duration) error {
	return g.list.Leave(max(wait, time.Millisecond))
}

// stop shuts memberlist down and waits for what it leaves running: streams, whose connections are
// closed, and any probe in flight. memberlist can neither cancel a probe nor signal its end, so stop
// sleeps until the probe must have timed out.
func (g *gossip) stop() error {
	err := g.list.Shutdown()
	g.transport.waitForAllClosed(time.Second)
	// A probe may have begun just now. It needs a moment after its timeout to report that it is failing.
	timer := time.NewTimer(g.probeTimeout + g.probeTimeout/8)
	<-timer.C
	if failed := g.lastProbeFailure.Load(); failed != 0 {
		timer.Reset(time.Until(g.began.Add(time.Duration(failed) + g.maxProbeTime)))
		<-timer.C
	}
	return err
}

// resolveOne returns one address of a host, preferring IPv4.
func resolveOne(ctx context.Context, host string) (netip.Addr, error) {
	if host == "" {
		return netip.IPv4Unspecified(), nil
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.Unmap(), nil
	}
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return netip.Addr{}, err
	}
	for _, ip := range ips {
		if ip.Unmap().Is4() {
			return ip.Unmap(), nil
		}
	}
	return ips[0], nil
}

// advertiseAddr returns the address to advertise: the configured one, or else the bound one.
func advertiseAddr(ctx context.Context, set string, bound netip.AddrPort) (netip.AddrPort, error) {
	if set == "" {
		return bound, nil
	}
	host, port, err := splitAddr(set, 0)
	if err != nil {
		return netip.AddrPort{}, err
	}
	ip, err := resolveOne(ctx, host)
	if err != nil {
		return netip.AddrPort{}, err
	}
	if port == 0 {
		port = int(bound.Port())
	}
	return netip.AddrPortFrom(ip, uint16(port)), nil
}
