package balancer

import (
	"net"
	"testing"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/cluster"
)

func TestDenialOnOneWebSocketLeavesTheCometHealthy(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	s := &scriptedSocket{upgrades: make(chan net.Conn, 1)}
	s.first = newFakeComet(t, "first", rawSocket(s.upgrades))
	s.testBalancer = runBalancer(t, quickConfig(), gossipWith(s.first, func(n *cluster.Node) { n.Version = "v0.6.0" }))
	s.untilState(s.first, lifecycle.Healthy)
	s.open("")
	for _, advice := range []string{refusedLinkAdvice, fullAdvice, leavingAdvice} {
		s.sendToComet(handshakeBody)
		s.sendFromComet(denialWith(advice))
		s.expectFrame("1 403::handshake_denied")
		if got := s.testBalancer.comet(s.first).State(); got != lifecycle.Healthy {
			t.Fatalf("after the advice %s the comet is %v, want healthy", advice, got)
		}
	}
}
