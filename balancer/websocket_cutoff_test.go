package balancer

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/wssession"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/net/wsframe"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/movewire"
)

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
