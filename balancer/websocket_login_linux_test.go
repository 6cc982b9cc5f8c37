package balancer

import (
	"net"
	"testing"
	"time"

	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/endpoint"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// scriptBesideOtherServer opens a WebSocket at the first of two servers. The second is only listed, so it is not known as a comet.
func scriptBesideOtherServer(t *testing.T, cfg Config, isFirstAComet bool) *scriptedSocket {
	t.Helper()
	needsFastPath(t)
	s := &scriptedSocket{upgrades: make(chan net.Conn, 1)}
	s.first, s.second = newFakeComet(t, "first", rawSocket(s.upgrades)), newFakeComet(t, "second", rawSocket(s.upgrades))
	if isFirstAComet {
		cfg.Comets = []string{s.second.url()}
		s.testBalancer = runBalancer(t, cfg, gossipOf(s.first))
	} else {
		s.testBalancer = startWithComets(t, cfg, s.first, s.second)
	}
	s.until("both servers take sessions", func() bool { return s.fleet.Snapshot().NumAccepting() == 2 })
	s.open("Cookie: BAYEUX_BROWSER=" + sticky.NewCookie(s.testBalancer.comet(s.first).NameTag) + "\r\n")
	return s
}

// expectClosedAsOutdated expects the close frame, and that the metrics count a close and no move.
func (s *scriptedSocket) expectClosedAsOutdated() {
	s.t.Helper()
	s.expectFrame("close 1012")
	closed, moved := s.scrape("tunnels_closed_total", "reason="+closedOutdated), s.scrape("tunnels_moved_total")
	if closed != 1 || moved != 0 {
		s.t.Errorf("%v WebSockets count as outdated and %v as moved, want 1 and 0", closed, moved)
	}
}

func TestLostSessionClosesTheWebSocketBesideOtherServers(t *testing.T) {
	t.Parallel()
	for name, isFirstAComet := range map[string]bool{"it leaves another server": false, "it leaves a comet": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := scriptBesideOtherServer(t, quickConfig(), isFirstAComet)
			s.killComet()
			s.expectClosedAsOutdated()
		})
	}
}

// A close without the advice would make the client pause, and then try its lost session.
func TestOutdatedWebSocketStaysOpenUntilItsClientIsAdvised(t *testing.T) {
	t.Parallel()
	s := scriptBesideOtherServer(t, quickConfig(), false)
	s.loseCometBetweenConnects()
	s.client.Write(clientFrame(connectBody("4", "lost")))
	s.expectFrame("4 402::session_unknown")
	s.expectClosedAsOutdated()
}

func TestHandshakeDoesNotRepeatAnOutdatedUpgrade(t *testing.T) {
	t.Parallel()
	s := scriptBesideOtherServer(t, quickConfig(), false)
	s.loseCometBetweenConnects()
	s.client.Write(clientFrame(handshakeBody))
	s.expectClosedAsOutdated()
}

// loseCometBetweenConnects loses the comet of a session while it holds no connect. The reply to a publish shows that the balancer has noticed.
func (s *scriptedSocket) loseCometBetweenConnects() {
	s.t.Helper()
	s.sendToComet(connectBody("2", "lost"))
	s.sendFromComet(`[{"id":"2","channel":"/meta/connect","successful":true}]`)
	s.expectFrame("2")
	s.sendToComet(publishBody("3", "lost"))
	s.loseComet()
	s.expectFrame("3 502::comet_lost")
}

func TestFirstHandshakeIsRepeatedAtAnotherServer(t *testing.T) {
	t.Parallel()
	s := scriptBesideOtherServer(t, quickConfig(), false)
	s.sendToComet(handshakeBody)
	s.loseComet()
	s.nextComet()
	s.expectBytes(s.comet, clientFrame(handshakeBody))
}

func TestOldUpgradeIsOutdatedWithoutASession(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startWithComets(t, quickConfig(), newFakeComet(t, "other", answerOK))
		s := &webSocket{b: b.Balancer, opened: time.Now().Add(-endpoint.MaxUpgradeAge).UnixMilli()}
		if !s.isUpgradeOutdated() {
			t.Errorf("an upgrade of %v ago may begin a session", endpoint.MaxUpgradeAge)
		}
	})
}

func TestWebSocketThatFollowedASharedSessionBeginsNoOther(t *testing.T) {
	t.Parallel()
	s := scriptBesideOtherServer(t, sharingSessions(), false)
	s.sendToComet(connectBody("2", "shared"))
	s.loseComet()
	s.expectFrame("2")
	connect := clientFrame(connectBody("3", "shared"))
	s.client.Write(connect)
	s.nextComet()
	s.sendFromComet(`[{"id":"3","channel":"/meta/connect","successful":false,"error":"402::session_unknown"}]`)
	s.expectFrame("3 402::session_unknown")
	s.client.Write(clientFrame(handshakeBody))
	s.expectFrame("close 1012")
}
