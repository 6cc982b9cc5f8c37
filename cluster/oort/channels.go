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

// dropReason is the reason for not delivering a message that came over a link, and a metric label.
type dropReason string

const (
	// dropNotBroadcast: the message was on a meta or service channel, which is never forwarded.
	dropNotBroadcast dropReason = "not_broadcast"
	// dropCluster: it was on one of the cloud's own channels, but on no component's. A peer also sends
	// those if /** is observed there.
	dropCluster dropReason = "cluster"
	// dropChannel: its channel name was invalid or a pattern.
	dropChannel dropReason = "channel"
	// dropNoData: it had no data, so clients would take it for a reply.
	dropNoData dropReason = "no_data"
	// dropStale: it came over a link that has been replaced by another one, which delivers it, too.
	// Or it was for a component, and from a comet that has left.
	dropStale dropReason = "stale"
	// dropUnsent: it was from a component of this comet, and the other comet has not confirmed it.
	dropUnsent dropReason = "unsent"
)

var allDrops = []dropReason{dropNotBroadcast, dropCluster, dropChannel, dropNoData, dropStale, dropUnsent}

// dropReasonOf returns why a peer's message must not reach local subscribers, or "" if it may.
func dropReasonOf(m *bayeux.Message) dropReason {
	switch {
	case !bayeux.ValidChannel(m.Channel) || bayeux.IsWild(m.Channel):
		return dropChannel
	case bayeux.KindOf(m.Channel) != bayeux.Broadcast:
		return dropNotBroadcast
	case isClusterChannel(m.Channel):
		return dropCluster
	case m.Data == "":
		return dropNoData
	}
	return ""
}
