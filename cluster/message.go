package cluster

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/hashicorp/memberlist"
)

// MaxMessage is the size of the longest message that [Cluster.Send] takes, in bytes.
const MaxMessage = 2 << 20

// Tag returns the tag of this incarnation.
func (c *Cluster) Tag() string { return c.cfg.Tag }

// Receive sets the function that gets what other nodes [Cluster.Send] to this one.
// It is called from several goroutines, and must neither block nor keep the message. On a balancer's node, package
// balancer sets it.
func (c *Cluster) Receive(handle func(message []byte)) { c.local.setReceiver(handle) }

// Send sends a message to a node's address, over a connection of its own. Nothing confirms that it has arrived, and
// messages may overtake each other.
func (c *Cluster) Send(to Node, message []byte) error {
	g := c.list.Load()
	if g == nil {
		return errors.New("cluster: send: the gossip has not started")
	}
	if len(message) > MaxMessage {
		return fmt.Errorf("cluster: send: %d bytes are more than %d", len(message), MaxMessage)
	}
	addr, err := netip.ParseAddrPort(to.Addr)
	if err != nil {
		return fmt.Errorf("cluster: send: %w", err)
	}
	member := &memberlist.Node{Name: to.memberName(), Addr: addr.Addr().AsSlice(), Port: addr.Port()}
	return g.list.SendReliable(member, append([]byte{messageSent}, message...))
}

func (l *localNode) setReceiver(handle func([]byte)) {
	l.mu.Lock()
	l.receiver, l.detailsChanged = handle, true
	l.mu.Unlock()
	notify(l.changed)
}

func (l *localNode) deliverMessage(message []byte) {
	l.mu.Lock()
	handle := l.receiver
	l.mu.Unlock()
	if handle != nil && len(message) <= MaxMessage {
		handle(message)
	}
}
