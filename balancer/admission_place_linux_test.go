package balancer

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/balancer/internal/concurrency"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestReturningClientsKeepToTheRateOfTheirNetwork(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	cfg := quickConfig()
	cfg.HandshakeRatePrefix = 2
	cfg.HandshakeWait = 0
	c := newFakeComet(t, "a", answerOK)
	b := startWithFrozenRates(t, cfg, c)
	b.admission.expectReturns(returningClients)
	for range returningClients {
		b.post(handshakeMessage)
	}
	if got, most := c.requests(), cfg.HandshakeRatePrefix+1; got == 0 || got > most {
		t.Errorf("%d handshakes of one network were admitted, want 1 to %d", got, most)
	}
}

func TestSubscribeOnTheFastPathHoldsAPlaceUntilItsReply(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	testenv.NeedRealTime(t) // A place ends by itself at its deadline.
	var watched atomic.Pointer[concurrency.Limiter]
	var during atomic.Int64
	c := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); strings.Contains(string(body), "/meta/subscribe") {
			during.Store(int64(watched.Load().Status().Held))
		}
		answerOK(w, r)
	})
	b := startWithComets(t, crowdConfig(), c)
	limiter := &backendOf(b.comet(c)).handshakes
	watched.Store(limiter)
	b.post(connectBody("1", "s"), b.cookieOf(c)) // This leaves a connection to the server for the event loop.
	limiter.Reserve(concurrency.Handshake, 0).End(concurrency.Replied)
	b.post(`[{"id":"2","channel":"/meta/subscribe","clientId":"s","subscription":"/x"}]`, b.cookieOf(c))
	if after := limiter.Status().Held; during.Load() != 1 || after != 0 {
		t.Errorf("%d places were held during the subscribe and %d after it, want 1 and 0", during.Load(), after)
	}
}

func TestStepsOnAWebSocketHoldAPlaceUntilTheirReply(t *testing.T) {
	t.Parallel()
	needsFastPath(t)
	testenv.NeedRealTime(t) // A place ends by itself at its deadline.
	sockets := make(chan *websocket.Conn, 1)
	c := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		if conn, err := upgrader.Upgrade(w, r, nil); err == nil {
			sockets <- conn
		}
	})
	b := startWithComets(t, crowdConfig(), c)
	limiter := &backendOf(b.comet(c)).handshakes
	client := b.dial("/cometd")
	server := <-sockets
	defer server.Close()
	for _, step := range []struct{ id, channel, clientID string }{{"1", "/meta/handshake", ""}, {"2", "/meta/subscribe", "s"}} {
		writeSocket(t, client, step.id, step.channel, step.clientID)
		readReply(t, server)
		during := limiter.Status().Held
		reply := fmt.Appendf(nil, `[{"id":%q,"channel":%q,"successful":true,"clientId":"s"}]`, step.id, step.channel)
		if err := server.WriteMessage(websocket.TextMessage, reply); err != nil {
			t.Fatal(err)
		}
		readReply(t, client)
		if after := limiter.Status().Held; during != 1 || after != 0 {
			t.Errorf("%d places were held during %s and %d after it, want 1 and 0", during, step.channel, after)
		}
	}
}
