package balancer

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/balancer/internal/concurrency"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const socketHandshake = `[{"id":"1","channel":"/meta/handshake"}]`

// occupy takes more places than the limiter has, until free is called or their deadline has passed.
func occupy(t *testing.T, l *concurrency.Limiter) (free func()) {
	testenv.NeedRealTime(t)
	var places []*concurrency.Place
	for address := range uint64(1000) {
		places = append(places, l.Enter(address))
	}
	free = sync.OnceFunc(func() {
		for _, p := range places {
			p.End(concurrency.Unknown)
		}
	})
	t.Cleanup(free)
	return free
}

// busySite has a WebSocket at a comet without a place for handshakes, and a second comet.
type busySite struct {
	*testBalancer
	busy, other *fakeComet
	conn        *websocket.Conn
	free        func()
}

func newBusySite(t *testing.T, cfg Config, headers ...string) *busySite {
	t.Parallel()
	needsFastPath(t)
	s := &busySite{busy: newBayeuxComet(t, "busy"), other: newBayeuxComet(t, "other")}
	s.testBalancer = runBalancer(t, cfg, gossipOf(s.busy, s.other))
	s.free = occupy(t, &backendOf(s.comet(s.busy)).handshakes)
	s.conn = s.dial("/cometd", append(headers, s.cookieOf(s.busy))...)
	return s
}

// sendAndAwaitQueue sends a message that has to wait.
func (s *busySite) sendAndAwaitQueue(text string) {
	s.t.Helper()
	if err := s.conn.WriteMessage(websocket.TextMessage, []byte(text)); err != nil {
		s.t.Fatal(err)
	}
	s.until("the handshake waits", func() bool { return s.admission.waiting.Load() == 1 })
}

func (s *busySite) expectSessionAt(want *fakeComet) {
	s.t.Helper()
	if r := readReply(s.t, s.conn); !r.Successful || s.fleet.Owner(r.ClientID) != s.comet(want) {
		s.t.Errorf("got %+v, want a session at %s", r, want.name)
	}
	if n := s.admission.waiting.Load(); n != 0 {
		s.t.Errorf("%d handshakes are still counted as waiting", n)
	}
}

// unfollowedHeader makes an upgrade too long to be repeated, so that its dialogue is not followed.
var unfollowedHeader = "X-Long: " + strings.Repeat("x", maxUpgrade)

func TestHandshakeWaitsInItsTunnel(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		text    string
		headers []string
	}{
		"by itself":  {text: socketHandshake},
		"in a batch": {text: `[{"id":"1","channel":"/meta/handshake"},{"id":"2","channel":"/a"}]`},
		"long":       {text: `[{"id":"1","channel":"/meta/handshake","ext":{"a":"` + strings.Repeat("x", 40<<10) + `"}}]`},
		"unfollowed": {text: socketHandshake, headers: []string{unfollowedHeader}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newBusySite(t, crowdConfig(), c.headers...)
			s.sendAndAwaitQueue(c.text)
			writeSocket(t, s.conn, "2", "/a", "")
			s.free()
			s.expectSessionAt(s.busy)
			if r := readReply(t, s.conn); r.ID != "2" {
				t.Errorf("got %+v, want the reply to the message behind the handshake", r)
			}
			if n := s.busy.requests(); n != 1 {
				t.Errorf("the comet got %d upgrades, want 1", n)
			}
		})
	}
}

func TestLiveSessionPassesWaitingHandshakes(t *testing.T) {
	s := newBusySite(t, crowdConfig())
	occupy(t, &backendOf(s.comet(s.other)).handshakes)
	s.sendAndAwaitQueue(socketHandshake)
	for _, headers := range [][]string{nil, {s.cookieOf(s.busy)}, {s.cookieOf(s.busy), unfollowedHeader}} {
		if r := askSocket(t, s.dial("/cometd", headers...), "1", "/a", s.busy.clientID()); !r.Successful {
			t.Errorf("with %d headers, got %+v", len(headers), r)
		}
	}
	if s.admission.waiting.Load() != 1 {
		t.Error("the sessions were served only after the handshake")
	}
}

func TestHandshakeWithoutAPlaceIsRefusedInItsTunnel(t *testing.T) {
	cfg := crowdConfig()
	cfg.HandshakeWait = 50 * time.Millisecond
	s := newBusySite(t, cfg)
	if r := askSocket(t, s.conn, "1", "/meta/handshake", ""); r.Error != "429::too_many_requests" || r.Advice.Reconnect != "handshake" {
		t.Errorf("got %+v, want 429 with the advice to handshake", r)
	}
	if _, _, err := s.conn.ReadMessage(); !websocket.IsCloseError(err, websocket.CloseTryAgainLater) {
		t.Errorf("got %v, want the close code 1013", err)
	}
	if n := s.scrape("answered_total", "reason=server_busy"); n != 1 {
		t.Errorf("%v refusals were counted, want 1", n)
	}
}

func TestWaitingHandshakeOutlivesItsComet(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(*busySite){
		"kill":  func(s *busySite) { s.busy.kill() },
		"drain": func(s *busySite) { s.drain(s.busy) },
	} {
		t.Run(name, func(t *testing.T) {
			s := newBusySite(t, crowdConfig())
			s.sendAndAwaitQueue(socketHandshake)
			fault(s)
			s.expectSessionAt(s.other)
		})
	}
}

func TestWaitingHandshakeIsForgottenWithItsClient(t *testing.T) {
	s := newBusySite(t, crowdConfig())
	s.sendAndAwaitQueue(socketHandshake)
	s.conn.Close()
	s.until("the tunnel has ended", func() bool { return s.tunnels.Len() == 0 && s.admission.waiting.Load() == 0 })
	if n := s.scrape("answered_total", "reason=server_busy"); n != 0 {
		t.Error("the handshake has waited until it was refused")
	}
}

func TestWaitingHandshakeIsAdmittedWhenTheBalancerStops(t *testing.T) {
	s := newBusySite(t, crowdConfig())
	s.sendAndAwaitQueue(socketHandshake)
	s.cancel(nil)
	if r := readReply(t, s.conn); !r.Successful {
		t.Errorf("got %+v, want a session", r)
	}
}

// Turns are counted here by the clients that are expected back.
func TestEachHandshakeOnAWebSocketTakesOneTurn(t *testing.T) {
	t.Parallel()
	s := scriptSocket(t, quickConfig(), "")
	s.killComet()
	s.admission.expectReturns(10)
	s.handshakeAtNext()
	twice := append(clientFrame(socketHandshake), clientFrame(socketHandshake)...)
	s.sendFrame(twice)
	s.admission.mu.Lock()
	defer s.admission.mu.Unlock()
	if taken := 10 - s.admission.returning; taken != 3 {
		t.Errorf("a repeated upgrade and three handshakes took %d turns, want 3", taken)
	}
}
