package cluster

import (
	"fmt"
	"time"
)

// Role is the role of a node.
type Role string

const (
	RoleComet    Role = "comet"
	RoleBalancer Role = "balancer"
)

// State is the state of a node, as far as this node knows. The node itself announces the first two;
// other nodes detect the last two.
//
//	Up      -> Leaving   the node said so (SetState, or the end of its Run)
//	Leaving -> Up        the node has revoked it
//	Up      -> Failed    it no longer answers, or a newer incarnation has replaced it
//	Leaving -> Left      it is gone, whether it shut down cleanly or not
//	Leaving -> Failed    instead, if a comet that moves sessions falls silent before its goodbye
//	Failed, Left -> Up, Leaving   it turned out to be alive, or a split has healed
type State uint8

const (
	// Up: a member that accepts new work.
	Up State = iota + 1
	// Leaving: a member that is about to leave, and accepts nothing new.
	Leaving
	// Left: gone, after announcing it.
	Left
	// Failed: gone without announcing it, as far as the gossip can tell.
	Failed
)

func (s State) String() string {
	switch s {
	case Up:
		return "up"
	case Leaving:
		return "leaving"
	case Left:
		return "left"
	case Failed:
		return "failed"
	}
	return fmt.Sprintf("state(%d)", uint8(s))
}

// Live reports whether a node in this state is currently a member of the cluster.
func (s State) Live() bool { return s == Up || s == Leaving }

// afterDeparture returns the state that follows s when the node disappears.
func (s State) afterDeparture() State {
	if s == Leaving || s == Left {
		return Left
	}
	return Failed
}

// Standing says whether a comet serves clients, given its links to the other comets. The gossip only
// carries it; package oort decides it. The zero value means that the node announces none.
type Standing uint8

const (
	// Serving: the comet serves clients.
	Serving Standing = iota + 1
	// Yielding: it still serves, but lacks a link to a comet that ranks higher, and steps back if that lasts.
	Yielding
	// CutOff: it has stepped back, and serves no clients.
	CutOff
	// Returning: it has stepped back, but has the links that it needs, and serves again if that lasts.
	Returning
	// Starting: it serves no clients yet, because the other comets are still subscribing there.
	Starting
)

// StoreState is how a comet sees the store of its durable channels. The gossip only carries it, for operators. It is
// empty if the comet announces none.
type StoreState string

const (
	// StoreUp: the store answers, and the linked comets agree about it.
	StoreUp StoreState = "up"
	// StoreDown: the store does not answer.
	StoreDown StoreState = "down"
	// StoreMismatch: it answers, but a linked comet has other durable channels or another store.
	StoreMismatch StoreState = "mismatch"
)

// Node is an incarnation of a node.
type Node struct {
	// Name is the stable name of the node, Tag identifies the incarnation. Together they are unique.
	Name, Tag string

	Role Role

	// URL is where other nodes reach this one over HTTP. Comets always have one.
	URL string

	// Addr is the gossip address, "ip:port".
	Addr string

	State State

	// Load is the number of sessions that the node has last announced.
	Load int

	// Standing, Links and Inbound are what a comet has last announced with [Cluster.SetStanding]. Links
	// counts its two-way links, and Inbound the comets that reach it without such a link.
	Standing Standing
	Links    int
	Inbound  int

	// Version is the node's [Config.Version], Store what it has last announced with [Cluster.SetStore].
	Version string
	Store   StoreState

	// MoveKey is empty unless the node takes part in moves of sessions; see [Config.MoveKey]. Do not show it to anybody.
	MoveKey string `json:"-"`

	// Started is when the incarnation was created, by the node's own clock.
	Started time.Time
}

// memberName is what the gossip calls an incarnation.
func memberName(name, tag string) string { return name + "/" + tag }

func (n *Node) memberName() string { return memberName(n.Name, n.Tag) }
