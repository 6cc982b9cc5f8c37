package balancer

import (
	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/wssession"
)

// opaqueSocket is a WebSocket on the Bayeux path that cannot go on with another comet. The balancer only needs to know its
// session, in case a stop cuts its client off.
type opaqueSocket struct {
	connects *wssession.ConnectFinder
	carried  carriedSession
}

func newOpaqueSocket(c *fleet.Comet) *opaqueSocket {
	return &opaqueSocket{connects: wssession.NewConnectFinder(), carried: carriedSession{comet: c}}
}

// noteClientBytes must get all that the client sends to the comet.
func (s *opaqueSocket) noteClientBytes(p []byte) {
	if clientID, acknowledges := s.connects.Feed(p); clientID != "" {
		s.carried.clientID = clientID
		s.carried.acknowledges = acknowledges
	}
}
