package node

import (
	"math"

	"github.com/halleycomet/halley/comet/presence"
)

// Presence returns who is subscribed to [Config.PresenceChannels] in the cloud, or nil if there are none.
func (n *Node) Presence() *presence.Presence { return n.presence }

func (n *Node) addPresence() (err error) {
	if len(n.cfg.PresenceChannels) == 0 {
		return nil
	}
	cfg := presence.Config{Channels: n.cfg.PresenceChannels, Server: n.server, Users: n.seti, Cloud: n.cloud, Log: n.cfg.Log}
	cfg.PeerQueue = min(n.cfg.Server.MaxQueue, math.MaxInt16) * min(n.cfg.Server.PeerQueueFactor, math.MaxInt16) // cannot overflow
	if n.members != nil {
		cfg.Synced = n.members.Synced()
	}
	n.presence, err = presence.New(cfg)
	if err != nil {
		return err
	}
	n.AddTask("presence", n.presence.Run)
	n.collectors = append(n.collectors, n.presence.Collector())
	return nil
}
