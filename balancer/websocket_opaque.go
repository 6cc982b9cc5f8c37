package balancer

import (
	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/wssession"
)

// opaqueSocket is a WebSocket on the Bayeux path that cannot go on with another comet. The balancer only needs to know its
// session, in case its client is cut off.
type opaqueSocket struct {
	connects *wssession.ConnectFinder
	carried  carriedSession
}

func newOpaqueSocket(c *fleet.Comet) *opaqueSocket {
	return &opaqueSocket{connects: wssession.NewConnectFinder(), carried: carriedSession{comet: c}}
}

// WatchClient implements tunnel.Owner.
func (o *tunnelOwner) WatchClient(p []byte) int {
	if o.opaque == nil {
		return 0
	}
	clientID, acknowledges, work := o.opaque.connects.Feed(p)
	if clientID != "" {
		o.opaque.carried.clientID = clientID
		o.opaque.carried.acknowledges = acknowledges
	}
	return work
}

// WatchComet implements tunnel.Owner.
func (o *tunnelOwner) WatchComet(p []byte) int {
	if o.opaque == nil {
		return 0
	}
	connectError, work := o.opaque.connects.FeedReplies(p)
	o.opaque.carried.forgetIfRefused(connectError)
	return work
}
