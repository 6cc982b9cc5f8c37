package balancer

import (
	"net"
	"testing"

	"github.com/halleycomet/halley/internal/net/wsframe"
)

func TestWebSocketThatBreaksWithoutADrainKeepsItsLearntSession(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	const extension = "Sec-WebSocket-Extensions: permessage-deflate"
	cfg := quickConfig()
	cfg.Routing.LearnSessions = 10
	s := &scriptedSocket{upgrades: make(chan net.Conn, 1)}
	s.testBalancer = startWithComets(t, cfg, newFakeComet(t, "a", upgradeWith(extension+"; client_no_context_takeover", s.upgrades)))
	s.open(extension + "\r\n")
	s.sendToComet(handshakeBody)
	welcome := wsframe.TextFrame(true, []byte(`[{"id":"1","channel":"/meta/handshake","successful":true,"clientId":"s"}]`))
	s.comet.Write(welcome)
	s.expectBytes(s.client, welcome)
	s.sendToComet(connectBody("2", "s"))
	s.client.Close()
	s.until("the tunnel has ended", func() bool { return s.tunnels.Len() == 0 })
	s.syncLoops()
	if _, isLearnt := s.stickTable.Find("s"); !isLearnt {
		t.Error("the session is forgotten, want it to stay learnt")
	}
}
