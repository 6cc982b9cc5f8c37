package balancer

import (
	"bytes"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/balancer/internal/limit"
	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const (
	socketHandshake      = `[{"id":"1","channel":"/meta/handshake"}]`
	socketHandshakeReply = `[{"id":"1","channel":"/meta/handshake","successful":true,"clientId":"s"}]`
)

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
	testenv.NeedRealTime(t) // A place ends by itself at its deadline.
	s := &busySite{busy: newBayeuxComet(t, "busy"), other: newBayeuxComet(t, "other")}
	s.testBalancer = runBalancer(t, cfg, gossipOf(s.busy, s.other))
	s.free = occupy(t, &resourcesOf(s.comet(s.busy)).handshakes)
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
	occupy(t, &resourcesOf(s.comet(s.other)).handshakes)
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

func TestFollowedHandshakeHoldsAPlaceUntilItsReply(t *testing.T) {
	t.Parallel()
	testenv.NeedRealTime(t) // A place ends by itself at its deadline.
	for name, send := range map[string]func(*scriptedSocket){
		"first": func(s *scriptedSocket) { s.sendToComet(socketHandshake) },
		"with a repeated upgrade": func(s *scriptedSocket) {
			s.killComet()
			s.handshakeAtNext()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := scriptSocket(t, quickConfig(), "")
			send(s)
			s.sendFromComet(`[{"id":"9","channel":"/a","data":1}]`)
			s.expectFrame("9")
			s.expectHandshakePlaces("before the reply", 1)
			s.sendFromComet(socketHandshakeReply)
			s.expectFrame("1")
			s.expectHandshakePlaces("after the reply", 0)
		})
	}
}

// scriptWaitingHandshake opens a WebSocket that is followed, and whose handshake waits until free is called.
func scriptWaitingHandshake(t *testing.T) (s *scriptedSocket, free func()) {
	t.Parallel()
	testenv.NeedRealTime(t) // A place ends by itself at its deadline.
	s = scriptSocket(t, crowdConfig(), "")
	free = occupy(t, &resourcesOf(s.testBalancer.comet(s.first)).handshakes)
	s.client.Write(clientFrame(socketHandshake))
	s.until("the handshake waits", func() bool { return s.admission.waiting.Load() == 1 })
	return s, free
}

// The event loop reads both into the same buffer.
func TestMessageOfTheCometLeavesAWaitingHandshakeIntact(t *testing.T) {
	s, free := scriptWaitingHandshake(t)
	s.sendFromComet(`[{"id":"9","channel":"/a","data":1}]`)
	s.expectFrame("9")
	free()
	s.expectBytes(s.comet, clientFrame(socketHandshake))
}

func TestCometGetsNothingFromBehindAnAbandonedHandshake(t *testing.T) {
	s, _ := scriptWaitingHandshake(t)
	behind := clientFrame(publishBody("2", "s"))
	s.client.Write(behind)
	s.client.Close()
	s.comet.SetReadDeadline(time.Now().Add(time.Minute))
	if got, _ := io.ReadAll(s.comet); bytes.Contains(got, behind) {
		t.Errorf("the comet got %q, want no message", got)
	}
}

func TestCometGetsACloseFrameInPlaceOfARefusedHandshake(t *testing.T) {
	t.Parallel()
	testenv.NeedRealTime(t) // A place ends by itself at its deadline.
	cfg := crowdConfig()
	cfg.HandshakeWait = 50 * time.Millisecond
	s := scriptSocket(t, cfg, "")
	occupy(t, &resourcesOf(s.testBalancer.comet(s.first)).handshakes)
	s.client.Write(clientFrame(socketHandshake))
	s.comet.SetReadDeadline(time.Now().Add(time.Minute))
	got, _ := io.ReadAll(s.comet)
	d := wsframe.Decoder{Limit: wsframe.MaxControl}
	if m, rest, _ := d.Next(got); m.Op != wsframe.OpClose || len(rest) > 0 {
		t.Errorf("the comet got %q, want only a close frame", got)
	}
}

func TestWaitingBatchIsRefusedInADrain(t *testing.T) {
	s := newBusySite(t, crowdConfig())
	s.sendAndAwaitQueue(`[{"id":"1","channel":"/meta/handshake"},{"id":"2","channel":"/a"}]`)
	s.drain(s.busy)
	if _, text, err := s.conn.ReadMessage(); strings.Count(string(text), "429::too_many_requests") != 2 {
		t.Errorf("got %s with error %v, want 429 for both messages", text, err)
	}
}

func (r *testBalancer) expectHandshakePlaces(when string, want int) {
	r.t.Helper()
	got := 0
	for _, c := range r.fleet.Snapshot().Comets {
		got += resourcesOf(c).handshakes.Status().Held
	}
	if got != want {
		r.t.Errorf("%s, handshakes hold %d places, want %d", when, got, want)
	}
}

// heldSocket is a WebSocket that is not followed. Its client was expected back, and has sent a handshake together with the
// upgrade. That has waited for a place for a second.
type heldSocket struct {
	scriptedSocket
	limiter *limit.Places
	free    func()
}

func withHeldSocket(t *testing.T, test func(*testing.T, *heldSocket)) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		s := new(heldSocket)
		s.upgrades = make(chan net.Conn, 1)
		s.first = newFakeComet(t, "a", rawSocket(s.upgrades))
		s.testBalancer = startWithComets(t, crowdConfig(), s.first)
		s.limiter = &resourcesOf(s.testBalancer.comet(s.first)).handshakes
		s.free = occupy(t, s.limiter)
		s.admission.expectReturns(1)
		s.client, s.received, _ = s.rawUpgrade("/cometd", "", string(clientFrame(socketHandshake)))
		s.nextComet()
		time.Sleep(time.Second)
		if n := s.limiter.Status().Waiting; n != 1 {
			t.Fatalf("%d handshakes wait, want 1", n)
		}
		test(t, s)
	})
}

func TestUnfollowedHandshakeHoldsAFreedPlaceUntilItsReply(t *testing.T) {
	withHeldSocket(t, func(t *testing.T, s *heldSocket) {
		freed := time.Now()
		s.free()
		s.expectBytes(s.comet, clientFrame(socketHandshake))
		if took := time.Since(freed); took > 0 {
			t.Errorf("the handshake passed after %v, want at once", took)
		}
		s.expectHandshakePlaces("before the reply", 1)
		s.sendFromComet(socketHandshakeReply)
		s.expectFrame("1")
		s.expectHandshakePlaces("after the reply", 0)
		if n := s.scrape("tunnel_messages_total"); n != 2 {
			t.Errorf("%v messages were counted, want 2", n)
		}
	})
}

func TestDismissedHandshakeThatCannotMoveIsRefusedAndExpectedAgain(t *testing.T) {
	withHeldSocket(t, func(t *testing.T, s *heldSocket) {
		dismissed := time.Now()
		s.limiter.Dismiss()
		s.expectFrame("1 429::too_many_requests")
		s.expectFrame("close 1013")
		if took := time.Since(dismissed); took > 0 {
			t.Errorf("the refusal came after %v, want at once", took)
		}
		if !s.admission.expectsReturn(s.conf()) {
			t.Error("the client has used up its turn, want it to be expected again")
		}
	})
}

func TestRefusalIsNotWrittenIntoAMessageOfTheComet(t *testing.T) {
	withHeldSocket(t, func(t *testing.T, s *heldSocket) {
		begun := wsframe.TextFrame(false, []byte(`[{"channel":"/a","data":1}]`))[:10]
		s.comet.Write(begun)
		if got, _ := io.ReadAll(s.received); !bytes.Equal(got, begun) {
			t.Errorf("the client got %q, want %q", got, begun)
		}
	})
}

func TestFirstMessageThatIsTooLongToReadTakesATurn(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	b := startWithComets(t, quickConfig(), newFakeComet(t, "a", echoSocket))
	b.admission.expectReturns(10)
	conn := b.dial("/cometd")
	for range 2 {
		if err := echoes(conn, socketHandshake+strings.Repeat(" ", 70<<10)); err != nil {
			t.Fatal(err)
		}
	}
	b.admission.mu.Lock()
	defer b.admission.mu.Unlock()
	if taken := 10 - b.admission.returning; taken != 1 {
		t.Errorf("%d turns were taken, want 1", taken)
	}
}
