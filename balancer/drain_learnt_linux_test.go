package balancer

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// A compressed WebSocket cannot go on with another server, so its client opens a new one, and names its session there.
func TestDrainForgetsTheLearntSessionOfAWebSocketThatItCloses(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	const extension = "Sec-WebSocket-Extensions: permessage-deflate"
	for name, isOwnSession := range map[string]bool{"its own": true, "one at another server": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := quickConfig()
			cfg.Routing.LearnSessions = 10
			cfg.Place = fleet.PlaceIP // The cookie chooses the WebSocket's server.
			cfg.DrainTime = 400 * time.Millisecond
			s := &scriptedSocket{upgrades: make(chan net.Conn, 1)}
			s.first = newFakeComet(t, "first", upgradeWith(extension+"; client_no_context_takeover", s.upgrades))
			s.second = newFakeComet(t, "second", answerOK)
			s.testBalancer = startWithFastPathIf(t, true, cfg, s.first, s.second)
			s.open(extension + "\r\n" + s.cookieOf(s.first) + "\r\n")
			s.sendToComet(handshakeBody)
			welcome := wsframe.TextFrame(true, []byte(`[{"id":"1","channel":"/meta/handshake","successful":true,"clientId":"s"}]`))
			s.comet.Write(welcome)
			s.expectBytes(s.client, welcome)
			s.sendToComet(publishBody("2", "s")) // Its reply cannot be read, so the WebSocket must be closed.
			s.sendToComet(connectBody("3", "s"))
			var want sticky.Tag
			if !isOwnSession {
				want = s.testBalancer.comet(s.second).NameTag
				s.stickTable.Learn("s", want)
			}
			s.drain(s.first)
			for _, end := range []net.Conn{s.comet, s.client} {
				go func() {
					io.CopyN(io.Discard, end, 1) // The close frame begins.
					end.Close()
				}()
			}
			s.until("the client counts as moved", func() bool { return s.progress(s.first).Tunnels == 1 })
			if got, _ := s.stickTable.Find("s"); got != want {
				t.Errorf("the session is learnt for %q, want %q", got, want)
			}
		})
	}
}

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
