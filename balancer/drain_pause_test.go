package balancer

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestDrainThatBeginsAnewKeepsItsCounts(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		s := newSite(t, twoApplications, nil)
		drained, other := s.servers[0], s.servers[1]
		users := s.usersAt(drained, 2)
		if err := s.Drain(drained.name, false); err != nil {
			t.Fatal(err)
		}
		users[0].poll()
		other.begin(faultKilled)
		time.Sleep(2 * time.Second)
		for range 20 { // until after the deadline
			users[1].poll()
		}
		before := drained.status().Drain
		other.end(faultKilled)
		time.Sleep(5 * time.Second)
		if got := drained.status().Drain; before.Polls == 0 || got.Polls != before.Polls || !got.Began.After(before.Began) {
			t.Errorf("got %+v after %+v, want a new drain that still counts the moved clients", got, before)
		}
	})
}

func TestPausedDrainClosesNoWebSocket(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		v := newVirtualNet(t)
		drained, sick := v.comet("drained", echoSocket), v.comet("sick", echoSocket)
		cfg := DefaultConfig()
		cfg.Comets = []string{"http://" + drained.addr + " name=drained", "http://" + sick.addr}
		b, client := v.run(cfg, nil)
		dialer := websocket.Dialer{NetDialContext: v.network.Host("client").DialContext}
		cookie := strings.TrimPrefix(b.affinityOf(drained), "Cookie: ")
		conn, _, err := dialer.Dial("ws://"+client.RemoteAddr().String()+"/cometd", http.Header{"Cookie": {cookie}})
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		for n := range uint64(5) {
			b.fleet.BeginHandshake(b.comet(sick), fleet.Client{ID: n, Address: n}, 0).End(fleet.HandshakeError)
		}
		if err := b.Drain("drained", true); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		if err, got := echoes(conn, "hello"), b.CometsNamed("drained")[0]; err != nil || got.Tunnels != 1 || got.Drain.Paused == "" {
			t.Errorf("got %v, %d WebSockets and %+v, want an open WebSocket and a paused drain", err, got.Tunnels, got.Drain)
		}
	})
}
