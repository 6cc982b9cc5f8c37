package balancer

import (
	"testing"
	"time"

	"github.com/fasthttp/websocket"
)

// crowdOnOneComet opens n WebSockets, kills their comet, and has them handshake. They share an address, so all of them
// move to the same one of the many other comets. It returns when the handshakes began.
func crowdOnOneComet(t *testing.T, cfg Config, n int) ([]*websocket.Conn, time.Time) {
	t.Helper()
	needsFastPath(t)
	cfg.Place, cfg.HandshakeBurst = PlaceIP, 0
	var comets []*fakeComet
	for _, name := range "abcdefghij" {
		comets = append(comets, newBayeuxComet(t, string(name)))
	}
	b := run(t, cfg, gossipOf(comets...))
	var conns []*websocket.Conn
	var session string
	for range n {
		conn := b.dial("/cometd")
		session = askSocket(t, conn, "1", "/meta/handshake", "").ClientID
		tellSocket(t, conn, "2", "/meta/connect", session)
		conns = append(conns, conn)
	}
	for _, c := range comets {
		if b.comet(c) == b.fleet.Owner(session) {
			c.kill()
		}
	}
	for _, conn := range conns {
		if r := hearReply(t, conn); r.Error != "402::session_unknown" {
			t.Fatalf("the connect was answered with %+v", r)
		}
	}
	began := time.Now()
	for _, conn := range conns {
		tellSocket(t, conn, "3", "/meta/handshake", "")
	}
	return conns, began
}

// A comet gets moved WebSockets at its own rate, even if the fleet as a whole could take more.
func TestMovedWebSocketsKeepToTheRateOfTheirComet(t *testing.T) {
	cfg := quick()
	cfg.HandshakeRate, cfg.HandshakeWait = 10, 5*time.Second
	conns, began := crowdOnOneComet(t, cfg, 8)
	for _, conn := range conns {
		if r := hearReply(t, conn); !r.Successful {
			t.Errorf("the handshake was answered with %+v", r)
		}
	}
	if took := time.Since(began); took < 700*time.Millisecond {
		t.Errorf("8 handshakes at 10 a second took %v", took)
	}
}

// A moved WebSocket whose turn does not come is refused, stays open, and gets its session later.
func TestMovedWebSocketWithoutATurnTriesAgain(t *testing.T) {
	cfg := quick()
	cfg.HandshakeRate, cfg.HandshakeWait = 1, time.Second
	conns, _ := crowdOnOneComet(t, cfg, 7)
	var refused *websocket.Conn
	for _, conn := range conns {
		if r := hearReply(t, conn); r.Error == "429::too_many_requests" && r.Advice.Reconnect == "handshake" {
			refused = conn
		} else if !r.Successful {
			t.Errorf("the handshake was answered with %+v", r)
		}
	}
	if refused == nil {
		t.Fatal("no handshake was refused")
	}
	if r := askSocket(t, refused, "4", "/meta/handshake", ""); !r.Successful {
		t.Errorf("the next handshake was answered with %+v", r)
	}
}
