package node

import (
	"context"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/cluster/oort"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/internal/move"
	"github.com/halleycomet/halley/internal/web/movewire"
)

// movesSessions reports whether the node takes part in moves. Balancers learn of that only by gossip.
func (c *Config) movesSessions() bool { return c.MoveSessions && c.Gossip != "" }

// linkedComet is the server as the links see it if sessions move. They then say from which comet each message has come.
type linkedComet struct {
	*comet.Server
	node *Node
}

// DeliverVia is called by the links in place of Deliver.
func (c linkedComet) DeliverVia(origin, sender string, m *bayeux.Message) {
	c.node.moves.DeliverVia(origin, sender, m)
}

// addMoves comes after addLinks and addSeti.
func (n *Node) addMoves() error {
	if !n.cfg.movesSessions() {
		return nil
	}
	parts := &moveCluster{node: n}
	n.moves = n.server.EnableMoves(parts)
	parts.announce, parts.betweenSends = n.seti.JoinMoves(n.moves.Takes)
	_, err := n.cloud.Register(oort.Component{
		Channels:  []string{move.Channel},
		OnMessage: func(from oort.Member, m *bayeux.Message) { n.moves.Receive(from.ID, m.Data) },
	})
	return err
}

// moveCluster implements [move.Cluster] with the node's gossip, links and users.
type moveCluster struct {
	node         *Node
	announce     func(context.Context) bool
	betweenSends func(func()) (wait func())
}

func (c *moveCluster) ID() string  { return c.node.cloud.ID() }
func (c *moveCluster) Key() string { return c.node.cfg.Cluster.MoveKey }

func (c *moveCluster) Obstacle() movewire.Reason {
	why := movewire.NoComet
	for _, other := range c.node.members.View().Nodes {
		isOtherComet := other.Role == cluster.RoleComet && other.Tag != string(c.node.server.Tag())
		hasSteppedBack := other.Standing == cluster.CutOff || other.Standing == cluster.Returning
		switch {
		case other.State.Live() && other.MoveKey == "":
			return movewire.MixedCluster
		case isOtherComet && other.State == cluster.Up && !hasSteppedBack:
			why = ""
		}
	}
	return why
}

func (c *moveCluster) Links(channels ...string) (map[string]uint64, bool) {
	return c.node.cloud.SteadyLinks(channels...)
}

func (c *moveCluster) UserOf(session *comet.Session) string { return c.node.seti.User(session) }

func (c *moveCluster) AdoptUser(ctx context.Context, session *comet.Session, user string) movewire.Reason {
	switch own := c.node.seti.User(session); {
	case user == "" && own == "":
		return ""
	case own == "" && c.node.seti.Associate(user, session) != nil, own != "" && user != "" && own != user:
		return movewire.Login
	case !c.announce(ctx):
		return movewire.Link
	}
	return ""
}

func (c *moveCluster) BetweenSends(f func()) (wait func()) { return c.betweenSends(f) }
