package oort

import (
	"strings"

	"github.com/halleycomet/halley/bayeux"
)

// clusterPrefixes are the channels that comets use among themselves. CometD also hides them from
// ordinary subscribers to /**.
var clusterPrefixes = []string{"/oort/", "/seti/"}

func isClusterChannel(channel string) bool {
	for _, p := range clusterPrefixes {
		if strings.HasPrefix(channel, p) {
			return true
		}
	}
	return false
}

// isObservable decides whether a channel, or a pattern, may be observed on other
// comets: CometD's Oort.observeChannel takes broadcast channels alone.
func isObservable(channel string) bool {
	return bayeux.KindOf(channel) == bayeux.Broadcast && !isClusterChannel(channel)
}

// Drop is the reason for not delivering a message that came over a link, and a metric label.
type Drop string

const (
	// DropNotBroadcast: the message was on a meta or service channel, which is never forwarded.
	DropNotBroadcast Drop = "not_broadcast"
	// DropCluster: it was on one of the cloud's own channels, but on no component's. A peer also sends
	// those if /** is observed there.
	DropCluster Drop = "cluster"
	// DropChannel: its channel name was invalid or a pattern.
	DropChannel Drop = "channel"
	// DropNoData: it had no data, so clients would take it for a reply.
	DropNoData Drop = "no_data"
	// DropStale: it came over a link that has been replaced by another one, which delivers it, too.
	// Or it was for a component, and from a comet that has left.
	DropStale Drop = "stale"
	// DropUnsent: it was from a component of this comet, and the other comet has not confirmed it.
	DropUnsent Drop = "unsent"
)

var allDrops = []Drop{DropNotBroadcast, DropCluster, DropChannel, DropNoData, DropStale, DropUnsent}

// dropReason returns why a peer's message must not reach local subscribers, or "" if it may.
func dropReason(m *bayeux.Message) Drop {
	switch {
	case !bayeux.ValidChannel(m.Channel) || bayeux.IsWild(m.Channel):
		return DropChannel
	case bayeux.KindOf(m.Channel) != bayeux.Broadcast:
		return DropNotBroadcast
	case isClusterChannel(m.Channel):
		return DropCluster
	case m.Data == "":
		return DropNoData
	}
	return ""
}
