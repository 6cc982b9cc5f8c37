package balancer

import (
	"testing"
	"time"

	"github.com/fasthttp/websocket"
	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// crowdOnOneComet opens n WebSockets, kills their comet, and has them handshake. They share an address, so all of them
// move to the same one of the many other comets. It also returns the time of the first handshake.
func crowdOnOneComet(t *testing.T, cfg Config, n int) (*testBalancer, []*websocket.Conn, time.Time) {
	t.Helper()
	needsFastPath(t)
	cfg.Place, cfg.HandshakeBurst = fleet.PlaceIP, 0
	var comets []*fakeComet
	for _, name := range "abcdefghij" {
		comets = append(comets, newBayeuxComet(t, string(name)))
	}
	b := runBalancer(t, cfg, gossipOf(comets...))
	var conns []*websocket.Conn
	var session string
	for range n {
		conn := b.dial("/cometd")
		session = askSocket(t, conn, "1", "/meta/handshake", "").ClientID
		writeSocket(t, conn, "2", "/meta/connect", session)
		conns = append(conns, conn)
	}
	for _, c := range comets {
		if b.comet(c) == b.fleet.Owner(session) {
			c.kill()
		}
	}
	for _, conn := range conns {
		if r := readReply(t, conn); r.Error != "402::session_unknown" {
			t.Fatalf("the connect was answered with %+v", r)
		}
	}
	began := time.Now()
	for _, conn := range conns {
		writeSocket(t, conn, "3", "/meta/handshake", "")
	}
	return b, conns, began
}

// A comet gets moved WebSockets at its own rate, even if the fleet as a whole could take more.
func TestMovedWebSocketsKeepToTheRateOfTheirComet(t *testing.T) {
	testenv.NeedRealTime(t)
	t.Parallel()
	cfg := quickConfig()
	cfg.HandshakeRate, cfg.HandshakeWait = 10, 5*time.Second
	_, conns, began := crowdOnOneComet(t, cfg, 8)
	for _, conn := range conns {
		if r := readReply(t, conn); !r.Successful {
			t.Errorf("the handshake was answered with %+v", r)
		}
	}
	if took := time.Since(began); took < 700*time.Millisecond {
		t.Errorf("8 handshakes at 10 a second took %v", took)
	}
}

// A moved WebSocket whose turn does not come is refused, stays open, and gets its session later.
func TestMovedWebSocketWithoutATurnTriesAgain(t *testing.T) {
	testenv.NeedRealTime(t)
	t.Parallel()
	cfg := quickConfig()
	cfg.HandshakeRate, cfg.HandshakeWait = 1, time.Second
	_, conns, _ := crowdOnOneComet(t, cfg, 7)
	var refused *websocket.Conn
	for _, conn := range conns {
		if r := readReply(t, conn); r.Error == "429::too_many_requests" && r.Advice.Reconnect == "handshake" {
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

// A WebSocket goes elsewhere if its next comet is drained while it waits for its turn there.
func TestMovedWebSocketAvoidsACometThatDrainsMeanwhile(t *testing.T) {
	testenv.NeedRealTime(t)
	t.Parallel()
	cfg := quickConfig()
	cfg.HandshakeRate, cfg.HandshakeWait = 1, 7*time.Second
	b, conns, _ := crowdOnOneComet(t, cfg, 5)
	replies := make(chan socketReply, len(conns))
	for _, conn := range conns {
		go func() {
			replyTo := []socketReply{{}}
			if err := conn.ReadJSON(&replyTo); err != nil {
				replyTo[0].Error = err.Error()
			}
			replies <- replyTo[0]
		}()
	}
	next := func() *fleet.Comet {
		r := <-replies
		if !r.Successful {
			t.Fatalf("the handshake was answered with %+v", r)
		}
		return b.fleet.Owner(r.ClientID)
	}
	next()
	drained := next() // a second later, when the others have reserved their turns
	if err := b.Drain(drained.Name, false); err != nil {
		t.Fatal(err)
	}
	next()
	next()
	if next() == drained {
		t.Error("the last one got its session on the drained comet")
	}
}
