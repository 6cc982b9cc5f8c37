package balancer

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/balancer/internal/wssession"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/movewire"
)

// burstScene has a client whose server answers a connect with a burst of messages.
type burstScene struct {
	messages     int
	ext, cookie  string
	connectError string
	isForeign    bool
	stopTime     time.Duration

	ended atomic.Bool // The server was asked to end the session, in whatever way.
}

func (s *burstScene) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !websocket.IsWebSocketUpgrade(r) {
		if strings.Contains(r.Header.Get(movewire.Header), " "+string(movewire.End)+" ") {
			s.ended.Store(true)
		}
		fmt.Fprint(w, "{}")
		return
	}
	conn, err := upgrader.Upgrade(w, r, nil)
	if err != nil {
		return
	}
	defer conn.Close()
	for {
		var got []struct{ Channel string }
		if conn.ReadJSON(&got) != nil {
			return
		}
		switch got[0].Channel {
		case "/meta/disconnect":
			s.ended.Store(true)
		case "/meta/connect":
			const reply = `[{"id":"1","channel":"/meta/connect","successful":%t,"error":%q}]`
			conn.WriteMessage(websocket.TextMessage, fmt.Appendf(nil, reply, s.connectError == "", s.connectError))
			for range s.messages {
				conn.WriteMessage(websocket.TextMessage, fmt.Appendf(nil, `[{"channel":"/a","data":%q}]`, strings.Repeat("x", 2000)))
			}
		case "/release":
			conn.WriteMessage(websocket.CloseMessage, websocket.FormatCloseMessage(websocket.CloseServiceRestart, string(movewire.Departed)))
		}
	}
}

// start returns when the client has read the reply to its connect.
func (s *burstScene) start(t *testing.T) (*testBalancer, *websocket.Conn) {
	t.Helper()
	comet := newFakeComet(t, "a", s.ServeHTTP)
	node := comet.node()
	if !s.isForeign {
		node.MoveKey = "key"
	}
	gossip := gossipOf()
	<-gossip.views
	gossip.view.Store(&cluster.View{Nodes: []cluster.Node{node}})
	gossip.views <- gossip.View()
	cfg := DefaultConfig()
	cfg.CheckTimeout = time.Minute
	cfg.Limits.DialTimeout = time.Minute
	cfg.Limits.WriteTimeout = time.Minute
	cfg.StopTime = cmp.Or(s.stopTime, 200*time.Millisecond)
	b := runBalancer(t, cfg, gossip)
	b.until("the comet is healthy", func() bool { return b.fleet.Snapshot().NumAccepting() == 1 })
	conn := b.dial("/cometd", "Cookie: sso="+s.cookie)
	conn.WriteMessage(websocket.TextMessage, fmt.Appendf(nil, `[{"id":"1","channel":"/meta/connect","clientId":%q,"ext":{%s}}]`, comet.clientID(), s.ext))
	if _, _, err := conn.ReadMessage(); err != nil {
		t.Fatal(err)
	}
	return b, conn
}

func (s *burstScene) expectEnded(t *testing.T, want bool) {
	t.Helper()
	if got := s.ended.Load(); got != want {
		t.Errorf("the session was ended: %t, want %t", got, want)
	}
}

func TestStopLeavesNoSilentGap(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", maxUpgrade)
	for name, c := range map[string]struct {
		scene              *burstScene
		catchesUp, mustEnd bool
	}{
		"slow":             {scene: &burstScene{messages: 10, stopTime: time.Minute}, catchesUp: true},
		"slow, far behind": {scene: &burstScene{messages: 5000, stopTime: time.Minute}, catchesUp: true},
		"lacking nothing":  {scene: &burstScene{}},
		"stuck":            {scene: &burstScene{messages: 5000}, mustEnd: true},
		"stuck, opaque":    {scene: &burstScene{messages: 5000, cookie: long}, mustEnd: true},
		"stuck, foreign":   {scene: &burstScene{messages: 5000, isForeign: true}},
		"refused":          {scene: &burstScene{messages: 5000, connectError: "402::session_unknown"}},
		"refused, opaque":  {scene: &burstScene{messages: 5000, connectError: "402::session_unknown", cookie: long}},
		"acknowledging":    {scene: &burstScene{messages: 5000, ext: `"ack":1`}},
		"counting":         {scene: &burstScene{messages: 5000, ext: `"halley.received":1`}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				b, conn := c.scene.start(t)
				var stopping sync.WaitGroup
				stopping.Go(b.stop)
				if c.catchesUp {
					catchUpLate(t, conn, c.scene.messages)
				}
				stopping.Wait()
				c.scene.expectEnded(t, c.mustEnd)
			})
		})
	}
}

func TestStopDoesNotWaitForAnIdleClient(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		scene := &burstScene{stopTime: time.Minute}
		b, _ := scene.start(t)
		time.Sleep(15 * time.Second)
		began := time.Now()
		b.stop()
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("the stop took %v, want at most 3s", took)
		}
		scene.expectEnded(t, false)
	})
}

// catchUpLate publishes for longer than an ordinary close takes, and only then reads. It answers the close frame, but
// leaves the connection open.
func catchUpLate(t *testing.T, conn *websocket.Conn, want int) {
	t.Helper()
	for range 9 {
		time.Sleep(500 * time.Millisecond)
		if err := conn.WriteMessage(websocket.TextMessage, []byte(publishBody("2", "slow"))); err != nil {
			t.Fatalf("the balancer has not waited: %v", err)
		}
	}
	got := 0
	_, text, err := conn.ReadMessage()
	for ; err == nil; _, text, err = conn.ReadMessage() {
		if strings.Contains(string(text), "xxx") {
			got++
		}
	}
	if got != want || !websocket.IsCloseError(err, websocket.CloseGoingAway) {
		t.Errorf("got %d messages and %v, want %d and the code 1001", got, err, want)
	}
}

// The comet sees for itself that the client has not confirmed its messages.
func TestClientThatLeavesWhileBehindCostsNoOrder(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		scene := &burstScene{messages: 5000}
		b, conn := scene.start(t)
		conn.Close()
		b.until("the tunnel has ended", func() bool { return b.tunnels.Len() == 0 && b.deliveries.pending.Load() == 0 })
		scene.expectEnded(t, false)
	})
}

// startForOrders returns a balancer whose only comet leaves the orders to end a session to serve, and a session of that comet.
func startForOrders(t *testing.T, serve http.HandlerFunc) (*testBalancer, carriedSession) {
	t.Helper()
	comet := newFakeComet(t, "a", func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.Header.Get(movewire.Header), " "+string(movewire.End)+" ") {
			serve(w, r)
		}
	})
	node := comet.node()
	node.MoveKey = "key"
	gossip := gossipOf()
	<-gossip.views
	gossip.view.Store(&cluster.View{Nodes: []cluster.Node{node}})
	gossip.views <- gossip.View()
	b := runBalancer(t, DefaultConfig(), gossip)
	b.until("the comet is healthy", func() bool { return b.fleet.Snapshot().NumAccepting() == 1 })
	return b, carriedSession{clientID: comet.clientID(), comet: b.fleet.Snapshot().Comets[0]}
}

const settledResult = `{"failed":"` + string(movewire.Ended) + `"}`

func TestLossIsReportedFurtherOnlyIfTheLastCometCannotSettleIt(t *testing.T) {
	testenv.NeedVirtualTime(t)
	for result, wantGeneral := range map[string]int64{settledResult: 0, "{}": 1} {
		testenv.Run(t, func(t *testing.T) {
			var forLoss, general atomic.Int64
			b, session := startForOrders(t, func(w http.ResponseWriter, r *http.Request) {
				if r.Header.Get(movewire.InTransitHeader) != "" {
					forLoss.Add(1)
				} else {
					general.Add(1)
				}
				fmt.Fprint(w, result)
			})
			b.orderEndForLoss(session)
			if forLoss.Load() != 1 || general.Load() != wantGeneral {
				t.Errorf("with the result %s, got %d orders for a loss and %d others, want 1 and %d", result, forLoss.Load(), general.Load(), wantGeneral)
			}
		})
	}
}

func TestTunnelLearnsWhetherItCarriesOnlyReplies(t *testing.T) {
	t.Parallel()
	connect := wsframe.Message{Op: wsframe.OpText, Payload: []byte(`[{"id":"1","channel":"/meta/connect","clientId":"a"}]`)}
	for text, want := range map[string]bool{
		`[{"id":"1","channel":"/meta/connect","successful":true}]`: true,
		`[{"channel":"/a","data":1}]`:                              false,
	} {
		frame := wsframe.TextFrame(false, []byte(text))
		opaque := &tunnelOwner{opaque: newOpaqueSocket(nil)}
		opaque.WatchClient(wsframe.Masked(connect))
		opaque.WatchComet(frame)
		followed := &tunnelOwner{socket: new(webSocket)}
		followed.socket.dialogue, _ = wssession.New(wsframe.Negotiated{})
		followed.socket.dialogue.FromClient(wsframe.Masked(connect), time.Now(), false)
		followed.socket.dialogue.FromComet(frame)
		if opaque.SawOnlyReplies() != want || followed.SawOnlyReplies() != want {
			t.Errorf("%s: got %t if opaque and %t otherwise, want %t", text, opaque.SawOnlyReplies(), followed.SawOnlyReplies(), want)
		}
	}
}
