package balancer

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/fasthttp/websocket"
	"github.com/halleycomet/halley/internal/web/sticky"
)

func sharingSessions() Config {
	cfg := quick()
	cfg.Routing.SharedSessions = true
	return cfg
}

var waysToLeave = map[string]func(*running, *fakeComet){
	"kill":  func(_ *running, c *fakeComet) { c.kill() },
	"drain": (*running).drain,
}

func TestSharedSessionGoesOnPolling(t *testing.T) {
	t.Parallel()
	for name, leave := range waysToLeave {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			first, second := newServer(time.Minute, "s"), newServer(time.Minute, "s")
			a, c := newFakeComet(t, "a", first.ServeHTTP), newFakeComet(t, "c", second.ServeHTTP)
			cfg := sharingSessions()
			cfg.DrainTime = time.Second // ends the held poll
			b := listing(t, cfg, a, c)
			second.queue("s", "hello")
			cookie, held := b.cookieOf(a), make(chan *answer)
			go func() { got, _ := b.do("POST", "/cometd", connect("1", "s"), cookie); held <- got }()
			b.until("the poll is held", func() bool { return a.requests() == 1 })
			leave(b, a)
			got := (<-held).body
			second.queue("s", "again")
			got += b.post(connect("2", "s"), cookie).body
			if strings.Contains(got, "402") || !strings.Contains(got, "hello") || !strings.Contains(got, "again") {
				t.Error(got)
			}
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
			b := listing(t, sharingSessions(), a, c)
			conn, session := b.dial("/cometd", b.cookieOf(a)), a.clientID()
			tellSocket(t, conn, "1", "/meta/connect", session)
			askSocket(t, conn, "2", "/meta/subscribe", session)
			leave(b, a)
			if r := hearReply(t, conn); r.ID != "1" || !r.Successful || r.Advice.Reconnect != "" {
				t.Errorf("the connect got %+v", r)
			}
			tellSocket(t, conn, "3", "/meta/connect", session)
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
	conn := listing(t, sharingSessions(), a).dial("/cometd")
	tellSocket(t, conn, "1", "/meta/subscribe", "s")
	if _, text, err := conn.ReadMessage(); !websocket.IsCloseError(err, websocket.CloseServiceRestart) {
		t.Errorf("%s, %v", text, err)
	}
}
