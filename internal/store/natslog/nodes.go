package natslog

import (
	"errors"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	js "github.com/nats-io/nats.go/jetstream"
)

// NodePrefix begins the name of each node of Halley's own store.
const NodePrefix = "halley-store-"

// leaderLease is how recently a leader must have heard from a majority. They elect no other before 4 s of silence.
const leaderLease = 3 * time.Second

var errNoLeader = errors.New("the store has no leader: it needs two of its three nodes, or all if one has an empty directory")

// CheckLeader fails unless an answer came from a leader that cannot have been replaced.
func CheckLeader(info *js.StreamInfo) error {
	if info.Config.Replicas > 1 && !fromLeader(info.Cluster) {
		return errNoLeader
	}
	return nil
}

// fromLeader is needed because followers answer too during an election, and a leader that is cut off notices it late. An
// answer lists all replicas but its sender.
func fromLeader(c *js.ClusterInfo) bool {
	if c == nil || c.Leader == "" {
		return false
	}
	heard := 1
	for _, replica := range c.Replicas {
		if replica.Name == c.Leader {
			return false
		}
		if replica.Active > 0 && replica.Active < leaderLease {
			heard++
		}
	}
	return 2*heard > len(c.Replicas)+1
}

// LeaderName returns the name of the server that has answered with info.
func LeaderName(conn *nats.Conn, info *js.StreamInfo) string {
	if info.Config.Replicas > 1 {
		return info.Cluster.Leader
	}
	return conn.ConnectedServerName()
}

// IsOwnNode reports whether a server's name is that of a node of Halley's own store.
func IsOwnNode(name string) bool { return strings.HasPrefix(name, NodePrefix) }

// IsHeard reports whether the leader hears from a replica.
func IsHeard(replica *js.PeerInfo) bool {
	return !replica.Offline && replica.Active > 0 && replica.Active < leaderLease
}

// CountMissingNodes returns how many of a stream's nodes its leader does not hear from.
func CountMissingNodes(info *js.StreamInfo) int {
	missing := info.Config.Replicas - 1 // the leader does not list itself
	if info.Cluster != nil {
		for _, replica := range info.Cluster.Replicas {
			if IsHeard(replica) {
				missing--
			}
		}
	}
	return max(0, missing)
}
