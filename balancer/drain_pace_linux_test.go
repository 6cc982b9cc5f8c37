package balancer

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/internal/test/testenv"
)

// The denials come by a reply or by the status of the new upgrade. Until they are certain, nobody else is moved.
func TestRebalancingStopsWhenWebSocketsAreDenied(t *testing.T) {
	testenv.NeedRealTime(t)
	t.Parallel()
	for name, deny := range map[string]http.HandlerFunc{
		"filter": func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) },
		"policy": func(w http.ResponseWriter, r *http.Request) {
			if conn, err := upgrader.Upgrade(w, r, nil); err == nil {
				defer conn.Close()
				conn.ReadMessage()
				conn.WriteMessage(websocket.TextMessage, []byte(denyHandshake))
				conn.ReadMessage()
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			a := newBayeuxComet(t, "a")
			b := lopsidedFleet(t, a, newFakeComet(t, "c", deny))
			dialer := &websocket.Dialer{NetDialContext: testenv.Dialer(t)}
			for i := range 80 {
				cookies := b.browserOn(a, i) + "; " + strings.TrimPrefix(b.affinityOf(a), "Cookie: ")
				conn := b.dial("/cometd", cookies)
				writeSocket(t, conn, "2", "/meta/connect", askSocket(t, conn, "1", "/meta/handshake", "").ClientID)
				go func() {
					conn.SetReadDeadline(time.Time{})
					if _, _, err := conn.ReadMessage(); err != nil {
						return
					}
					next, _, err := dialer.Dial("ws://"+b.addr+"/cometd", http.Header{"Cookie": {strings.TrimPrefix(cookies, "Cookie: ")}})
					if err == nil {
						defer next.Close()
						next.WriteMessage(websocket.TextMessage, []byte(handshakeBody))
						next.ReadMessage()
					}
				}()
			}
			b.rebalance()
			b.until("it has stopped", func() bool { return b.Rebalancing().Stopped })
			if s := b.Rebalancing(); s.Moved >= 40 {
				t.Errorf("%+v", s)
			}
		})
	}
}

// CometD's client first asks for its old session, so the denial is not the first message, and must not be compressed.
func TestDenialOnANewWebSocketIsRead(t *testing.T) {
	testenv.NeedRealTime(t)
	a := newBayeuxComet(t, "a")
	b := lopsidedFleet(t, a, newFakeComet(t, "c", func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Sec-WebSocket-Extensions") != "" {
			t.Error("compression is offered")
		}
		echoSocket(w, r)
	}))
	affinity := b.affinityOf(a)
	old := b.dial("/cometd", affinity)
	writeSocket(t, old, "2", "/meta/connect", askSocket(t, old, "1", "/meta/handshake", "").ClientID)
	b.drain(a)
	readReply(t, old)
	conn, _, err := (&websocket.Dialer{NetDialContext: testenv.Dialer(t), EnableCompression: true}).Dial("ws://"+b.addr+"/cometd", http.Header{"Cookie": {affinity[len("Cookie: "):]}})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	askSocket(t, conn, "3", "/meta/connect", "old")
	conn.WriteMessage(websocket.TextMessage, []byte(denyHandshake)) // its echo is the denial
	b.until("the denial is counted", func() bool { return b.progress(a).Denied == 1 })
}

// Nobody arrives, so only a few go in each second.
func TestDrainPacesWebSockets(t *testing.T) {
	testenv.NeedRealTime(t)
	a := newBayeuxComet(t, "a")
	b := lopsidedFleet(t, a, newBayeuxComet(t, "c"))
	for range 60 {
		conn := b.dial("/cometd", b.affinityOf(a))
		writeSocket(t, conn, "2", "/meta/connect", askSocket(t, conn, "1", "/meta/handshake", "").ClientID)
	}
	b.drain(a)
	b.until("all have moved", func() bool { return b.progress(a).Tunnels == 60 })
	if took := time.Since(b.progress(a).Began); took < 2*time.Second {
		t.Errorf("all went within %v", took)
	}
}
