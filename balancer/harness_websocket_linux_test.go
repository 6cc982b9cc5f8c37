package balancer

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/net/wsframe/wsframetest"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// bayeuxSocket is a comet that has sessions over WebSockets: it holds each connect, and knows its own clientIds only.
func bayeuxSocket(tag func() sticky.Tag) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		conn, err := upgrader.Upgrade(w, r, nil)
		if err != nil {
			return
		}
		defer conn.Close()
		for {
			_, text, err := conn.ReadMessage()
			if err != nil {
				return
			}
			var messages []struct{ ID, Channel, ClientID string }
			if json.Unmarshal(text, &messages) != nil {
				return
			}
			for _, m := range messages {
				replyTo := `{"id":%q,"channel":%q,"successful":true}`
				switch got, _ := sticky.ClientIDTag(m.ClientID); {
				case m.Channel == "/meta/handshake":
					replyTo = `{"id":%q,"channel":%q,"successful":true,"clientId":"` + sticky.NewClientID(tag()) + `"}`
				case got != tag():
					replyTo = `{"id":%q,"channel":%q,"successful":false,"error":"402::session_unknown","advice":{"reconnect":"handshake"}}`
				case m.Channel == "/meta/connect":
					continue
				}
				if conn.WriteMessage(websocket.TextMessage, fmt.Appendf(nil, "["+replyTo+"]", m.ID, m.Channel)) != nil {
					return
				}
			}
		}
	}
}

type socketReply struct {
	ID, Channel, ClientID, Error string
	Successful                   bool
	Advice                       struct{ Reconnect string }
}

// askSocket sends a message, and returns the next reply.
func askSocket(t *testing.T, conn *websocket.Conn, id, channel, clientID string) socketReply {
	t.Helper()
	writeSocket(t, conn, id, channel, clientID)
	return readReply(t, conn)
}

func writeSocket(t *testing.T, conn *websocket.Conn, id, channel, clientID string) {
	t.Helper()
	if err := conn.WriteMessage(websocket.TextMessage, fmt.Appendf(nil, `[{"id":%q,"channel":%q,"clientId":%q}]`, id, channel, clientID)); err != nil {
		t.Fatal(err)
	}
}

func readReply(t *testing.T, conn *websocket.Conn) socketReply {
	t.Helper()
	conn.SetReadDeadline(time.Now().Add(10 * time.Second))
	var all []socketReply
	if err := conn.ReadJSON(&all); err != nil {
		t.Fatal(err)
	}
	if len(all) != 1 {
		t.Fatalf("%d replies: %+v", len(all), all)
	}
	return all[0]
}

// newBayeuxComet is a comet that gossips and speaks Bayeux over WebSockets.
func newBayeuxComet(t *testing.T, name string) *fakeComet {
	c := newFakeComet(t, name, answerOK)
	c.serve(bayeuxSocket(func() sticky.Tag { return c.tag }))
	return c
}

// scriptedSocket is a WebSocket on the Bayeux path. The test plays both the client and the comets, byte by byte.
type scriptedSocket struct {
	closingTunnel
	first, second *fakeComet
	upgrades      chan net.Conn
	received      *bufio.Reader // by the client
}

func (s *scriptedSocket) open(headers string) {
	s.t.Helper()
	s.client, s.received, _ = s.rawUpgrade("/cometd", headers, "")
	s.nextComet()
}

// nextComet waits until a comet has accepted the upgrade.
func (s *scriptedSocket) nextComet() {
	s.t.Helper()
	select {
	case conn := <-s.upgrades:
		s.comet = conn
		s.t.Cleanup(func() { conn.Close() })
	case <-time.After(10 * time.Second):
		s.t.Fatal("no comet got an upgrade")
	}
}

// sendToComet sends a message and waits until the comet has it.
func (s *scriptedSocket) sendToComet(text string) {
	s.t.Helper()
	frame := clientFrame(text)
	s.client.Write(frame)
	s.expectBytes(s.comet, frame)
}

// handshakeAtNext sends a handshake and waits until the next comet has it.
func (s *scriptedSocket) handshakeAtNext() {
	s.t.Helper()
	frame := clientFrame(handshakeBody)
	s.client.Write(frame)
	s.nextComet()
	if _, err := io.CopyN(io.Discard, s.comet, int64(len(frame))); err != nil {
		s.t.Fatal(err)
	}
}

// expectFrame reads the client's next frame. want is "close CODE", or "ID ERROR" for each reply in it.
func (s *scriptedSocket) expectFrame(want ...string) {
	s.t.Helper()
	s.client.SetReadDeadline(time.Now().Add(10 * time.Second))
	d := wsframe.Decoder{Limit: 1 << 20, Server: true}
	var m wsframe.Message
	for m.Op == 0 {
		c, err := s.received.ReadByte()
		if err == nil {
			m, _, err = d.Next([]byte{c})
		}
		if err != nil {
			s.t.Fatalf("%v; want %q", err, want)
		}
	}
	var got []string
	if m.Op == wsframe.OpClose {
		got = append(got, fmt.Sprintf("close %d", wsframe.CodeOf(m.Payload)))
	}
	replies, _ := bayeux.Parse(m.Payload)
	for i := range replies {
		got = append(got, strings.TrimSpace(replies[i].ID+" "+replies[i].Error))
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		s.t.Fatalf("the client got %q, want %q", got, want)
	}
}

// loseComet ends the comet's connection as if the comet had died and come back at once. The fake comets go on
// responding, so the balancer is given the result of a probe that found them dead.
func (s *scriptedSocket) loseComet() {
	presumeDead(s.testBalancer)
	s.comet.Close()
}

// presumeDead has the balancer take the end of any WebSocket that is open now for the death of its comet.
func presumeDead(b *testBalancer) {
	now := time.Now()
	for _, c := range b.fleet.Snapshot().Comets {
		p := &resourcesOf(c).prober
		p.mu.Lock()
		p.latest = probeResult{outcome: probeDead, began: now, ended: now.Add(time.Hour)}
		p.mu.Unlock()
	}
}

// killComet loses the comet while it holds a connect.
func (s *scriptedSocket) killComet() {
	s.t.Helper()
	s.sendToComet(connectBody("2", "lost"))
	s.loseComet()
	s.expectFrame("2 402::session_unknown")
}

// sendFromComet sends a message from the comet.
func (s *scriptedSocket) sendFromComet(text string) {
	s.comet.Write(wsframe.TextFrame(false, []byte(text)))
}

// These tests cover the replies that a client must get when its WebSocket changes comets.

// sendFrame passes a frame from the client to the comet.
func (s *scriptedSocket) sendFrame(frame []byte) {
	s.t.Helper()
	s.client.Write(frame)
	s.expectBytes(s.comet, frame)
}

// scriptSocket opens a WebSocket at the first of two comets, with additional request headers.
func scriptSocket(t *testing.T, cfg Config, headers string) *scriptedSocket {
	t.Helper()
	needsFastPath(t)
	s := &scriptedSocket{upgrades: make(chan net.Conn, 1)}
	s.first, s.second = newFakeComet(t, "first", rawSocket(s.upgrades)), newFakeComet(t, "second", rawSocket(s.upgrades))
	s.testBalancer = runBalancer(t, cfg, gossipOf(s.first, s.second))
	s.open("Cookie: BAYEUX_BROWSER=" + sticky.NewCookie(s.testBalancer.comet(s.first).NameTag) + "\r\n" + headers)
	return s
}

func clientFrame(text string) []byte { return wsframetest.Frame(1, true, []byte(text), true) }

// upgradeWith accepts upgrades with an additional header, and sends their connections to conns unless that is nil.
func upgradeWith(header string, conns chan<- net.Conn) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		conn, _ := hijack(w)
		io.WriteString(conn, "HTTP/1.1 101 OK\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"+header+"\r\n\r\n")
		if conns != nil {
			conns <- conn
		}
	}
}

const welcome = `[{"id":"1","channel":"/meta/handshake","successful":true}]`

// lopsidedFleet lists two comets, of which the test fills the first.
func lopsidedFleet(t *testing.T, a, c *fakeComet) *testBalancer {
	t.Helper()
	t.Parallel()
	needsFastPath(t)
	cfg := quickConfig()
	cfg.Routing.SlowStart = 0
	return startWithFastPathIf(t, true, cfg, a, c)
}

// lopsidedCluster is like lopsidedFleet, but the comets gossip, so a WebSocket that loses its session stays open.
func lopsidedCluster(t *testing.T, a, c *fakeComet) *testBalancer {
	t.Helper()
	t.Parallel()
	needsFastPath(t)
	cfg := quickConfig()
	cfg.Routing.SlowStart = 0
	return runBalancer(t, cfg, gossipOf(a, c))
}

func (r *testBalancer) rebalance() {
	r.t.Helper()
	if err := r.Rebalance(); err != nil {
		r.t.Fatal(err)
	}
}
