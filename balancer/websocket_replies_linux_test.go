package balancer

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/fasthttp/websocket"
	"github.com/halleycomet/halley/balancer/internal/tunnel"
	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/net/wsframe/wsframetest"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/sticky"
)

func TestPingThatALostCometTookIsAnswered(t *testing.T) {
	t.Parallel()
	s := scriptSocket(t, quickConfig(), "")
	ping := func(text string) []byte { return wsframetest.Frame(wsframe.OpPing, true, []byte(text), true) }
	pong := func(text string) []byte { return wsframetest.Frame(wsframe.OpPong, true, []byte(text), false) }
	s.sendToComet(connectBody("2", "lost"))
	s.sendFrame(ping("one"))
	s.sendFrame(ping("two"))
	s.comet.Write(pong("one"))
	s.expectBytes(s.client, pong("one"))
	s.loseComet()
	s.expectBytes(s.client, pong("two"))
	s.expectFrame("2 402::session_unknown")

	s.handshakeAtNext()
	s.sendFromComet(welcome)
	s.expectFrame("1")
	s.sendFrame(ping("three"))
	s.comet.Write(pong("three"))
	s.expectFrame()
	s.killComet() // without a second pong
}

// A WebSocket keeps the headers of its upgrade, and the token in them runs out.
func TestRefusalAfterASessionClosesTheWebSocket(t *testing.T) {
	t.Parallel()
	const refusal = `[{"id":"1","channel":"/meta/handshake","successful":false,"error":"403::handshake_denied","advice":{"reconnect":"none"}}]`
	s := scriptSocket(t, quickConfig(), "")
	s.sendToComet(handshakeBody)
	s.sendFromComet(refusal)
	s.expectFrame("1 403::handshake_denied") // on a fresh WebSocket it is meant for the client

	s.killComet()
	s.handshakeAtNext()
	s.sendFromComet(refusal)
	s.expectFrame("close 1012")
}

const lateSubscribe = `[{"id":"3","channel":"/meta/subscribe","clientId":"%s","subscription":"/a"}]`

// A session does not go on without a subscription that a stopping balancer has refused.
func TestSubscribeRefusedAtAStopEndsTheSession(t *testing.T) {
	testenv.NeedRealTime(t)
	s := scriptSocket(t, quickConfig(), "")
	s.sendToComet(connectBody("2", "alive"))
	// The tunnel does not end within a frame of the comet's, however late the subscribe comes.
	frame := wsframe.TextFrame(false, []byte(`[{"channel":"/a","data":1}]`))
	s.comet.Write(frame[:9])
	s.expectBytes(s.client, frame[:9])
	s.why = tunnel.Stopping
	s.closeGracefully()
	s.expectClose()
	s.client.Write(clientFrame(fmt.Sprintf(lateSubscribe, "alive")))
	s.comet.Write(frame[9:])
	s.expectBytes(s.client, frame[9:])
	s.expectFrame("3 503::no_comet", "2 402::session_unknown") // the comet lets its time to answer pass
	s.expectFrame("close 1001")
}

// A session also ends if its subscribe came while its comet did not accept the WebSocket.
func TestSubscribeRefusedOnTheWayEndsTheSession(t *testing.T) {
	t.Parallel()
	s := scriptSocket(t, quickConfig(), "")
	s.killComet()
	session := s.second.clientID()
	s.second.serve(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) })
	s.client.Write(clientFrame(fmt.Sprintf(lateSubscribe, session)))
	s.expectFrame("3 402::session_unknown")
	s.second.serve(rawSocket(s.upgrades))
	s.client.Write(clientFrame(connectBody("4", session)))
	s.expectFrame("4 402::session_unknown")
}

// A session also ends if its subscribe is refused because there is no comet.
func TestSubscribeRefusedWithoutACometEndsTheSession(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b, _ := startWithoutComet(t, quickConfig())
		conn, from, _ := b.rawUpgrade("/cometd", "", string(clientFrame(fmt.Sprintf(lateSubscribe, "alive"))))
		(&scriptedSocket{closingTunnel: closingTunnel{testBalancer: b, client: conn}, received: from}).expectFrame("3 402::session_unknown")
		if !b.endedSessions.Has("alive") {
			t.Error("the session's next connect would reach its comet")
		}
	})
}

// The comet has restarted, and only its answer on a WebSocket tells the new tag.
func TestHandshakeOnAWebSocketTellsTheTag(t *testing.T) {
	t.Parallel()
	s := scriptSocket(t, quickConfig(), "")
	session := sticky.NewClientID(sticky.NewTag())
	s.sendToComet(handshakeBody)
	s.sendFromComet(`[{"id":"1","channel":"/meta/handshake","successful":true,"clientId":"` + session + `"}]`)
	s.expectFrame("1")
	if s.fleet.Owner(session) != s.testBalancer.comet(s.first) {
		t.Error("the session does not lead to its comet")
	}
}

// aiocometd subscribes in one frame with its connect, and forgets a channel that is refused.
func TestLostSubscribeInABatchIsNotRefused(t *testing.T) {
	t.Parallel()
	s := scriptSocket(t, quickConfig(), "")
	s.sendToComet(`[{"channel":"/meta/connect","clientId":"lost","connectionType":"websocket","id":"2"},` +
		`{"channel":"/meta/subscribe","clientId":"lost","subscription":"/a","id":"3"}]`)
	s.first.kill()
	s.expectFrame("3", "2 402::session_unknown")
}

// With the ack extension, messages wait in the comet for the next connect. A drain lets that connect pass first.
func TestDrainWaitsForTheNextConnect(t *testing.T) {
	testenv.NeedRealTime(t)
	const (
		acking   = `[{"id":"%s","channel":"/meta/connect","clientId":"c","ext":{"ack":1}}]`
		delivery = `[{"channel":"/a","data":1}]`
		answered = `[{"id":"2","channel":"/meta/connect","successful":true}]`
	)
	for name, before := range map[string]struct{ said, got string }{
		"between two batches": {answered, "2"},
		"within a batch":      {delivery, ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := scriptSocket(t, quickConfig(), "")
			s.sendToComet(fmt.Sprintf(acking, "2"))
			s.sendFromComet(before.said)
			s.expectFrame(before.got)
			s.why = tunnel.Draining
			s.closeGracefully()
			s.sendToComet(publishBody("3", "c"))
			s.sendFromComet(`[{"id":"3","channel":"/a","successful":true}]`)
			s.expectFrame("3")
			s.sendToComet(fmt.Sprintf(acking, "4"))
			s.expectClose()
			s.sendFromComet(delivery)
			s.comet.Write(wsframe.CloseFrame(wsframe.GoingAway))
			s.expectFrame("")
			s.expectFrame("4 402::session_unknown")
		})
	}
}

// Told that its client moves, a comet sends the queue and ends the session. At a balancer's stop the session goes on.
func TestOnlyADrainTellsTheCometThatItsClientMoves(t *testing.T) {
	t.Parallel()
	for why, want := range map[tunnel.CloseReason]bool{tunnel.Draining: true, tunnel.Stopping: false} {
		s := scriptSocket(t, quickConfig(), "")
		s.sendToComet(connectBody("2", "c"))
		s.why = why
		s.closeGracefully()
		s.comet.SetReadDeadline(time.Now().Add(time.Minute))
		d, next := wsframe.Decoder{Limit: wsframe.MaxControl}, make([]byte, 1)
		var m wsframe.Message
		for m.Op == 0 {
			_, err := io.ReadFull(s.comet, next)
			if err == nil {
				m, _, err = d.Next(next)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if m.Op != wsframe.OpClose || wsframe.IsDismissal(m.Payload) != want {
			t.Errorf("%v: the comet gets a frame of kind %d with %q", why, m.Op, m.Payload)
		}
	}
}

var waysToLeave = map[string]func(*testBalancer, *fakeComet){
	"kill":  func(_ *testBalancer, c *fakeComet) { c.kill() },
	"drain": (*testBalancer).drain,
}

func TestSharedSessionGoesOnPolling(t *testing.T) {
	t.Parallel()
	for name, leave := range waysToLeave {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				first, second := newBayeuxServer(time.Minute, "s"), newBayeuxServer(time.Minute, "s")
				a, c := newFakeComet(t, "a", first.ServeHTTP), newFakeComet(t, "c", second.ServeHTTP)
				cfg := sharingSessions()
				cfg.DrainTime = time.Second // ends the held poll
				b := startWithComets(t, cfg, a, c)
				second.queue("s", "hello")
				cookie, held := b.cookieOf(a), make(chan *httpResult)
				go func() { got, _ := b.do("POST", "/cometd", connectBody("1", "s"), cookie); held <- got }()
				b.until("the poll is held", func() bool { return a.requests() == 1 })
				leave(b, a)
				got := (<-held).body
				second.queue("s", "again")
				got += b.post(connectBody("2", "s"), cookie).body
				if strings.Contains(got, "402") || !strings.Contains(got, "hello") || !strings.Contains(got, "again") {
					t.Error(got)
				}
			})
		})
	}
}

func TestSharedSessionGoesOnOnItsWebSocket(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	for name, leave := range waysToLeave {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := newBayeuxComet(t, "a")
			c := newFakeComet(t, "c", bayeuxSocket(func() sticky.Tag { return a.tag }))
			b := startWithComets(t, sharingSessions(), a, c)
			conn, session := b.dial("/cometd", b.cookieOf(a)), a.clientID()
			writeSocket(t, conn, "1", "/meta/connect", session)
			askSocket(t, conn, "2", "/meta/subscribe", session)
			leave(b, a)
			if r := readReply(t, conn); r.ID != "1" || !r.Successful || r.Advice.Reconnect != "" {
				t.Errorf("the connect got %+v", r)
			}
			writeSocket(t, conn, "3", "/meta/connect", session)
			if r := askSocket(t, conn, "4", "/chat", session); r.ID != "4" || !r.Successful || c.requests() != 1 {
				t.Errorf("%+v", r)
			}
		})
	}
}

// A pretended reply would leave the session without its subscription.
func TestSharedSessionWithAnUnansweredSubscribe(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	a := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		if conn, err := upgrader.Upgrade(w, r, nil); err == nil {
			conn.ReadMessage()
			conn.Close()
		}
	})
	conn := startWithComets(t, sharingSessions(), a).dial("/cometd")
	writeSocket(t, conn, "1", "/meta/subscribe", "s")
	if _, text, err := conn.ReadMessage(); !websocket.IsCloseError(err, websocket.CloseServiceRestart) {
		t.Errorf("%s, %v", text, err)
	}
}
