package balancer

import (
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/movewire"
)

// reluctantComet puts off the release of each WebSocket until it yields, or gets the final order. It always reports a
// polling client, as if that came through another balancer.
type reluctantComet struct {
	*fakeComet
	yields           atomic.Bool
	requests, orders atomic.Int64
}

const reluctantKey = "key"

func (c *reluctantComet) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !websocket.IsWebSocketUpgrade(r) {
		io.WriteString(w, `{"pollPause":10000000000}`)
		return
	}
	conn, err := upgrader.Upgrade(w, r, http.Header{movewire.Header: {movewire.Barrier}})
	if err != nil {
		return
	}
	defer conn.Close()
	conn.SetPingHandler(func(text string) error {
		if text == movewire.ReleaseText(reluctantKey) {
			c.orders.Add(1)
		} else {
			c.requests.Add(1)
			if !c.yields.Load() {
				return nil
			}
			conn.WriteMessage(websocket.PingMessage, []byte(movewire.BarrierPing))
		}
		return conn.WriteMessage(websocket.CloseMessage, websocket.FormatCloseMessage(websocket.CloseServiceRestart, string(movewire.Departed)))
	})
	conn.ReadMessage()
}

func (c *reluctantComet) beginDrain(b *testBalancer) {
	if err := b.Drain(c.name, false); err != nil {
		b.t.Fatal(err)
	}
	b.until("the drain has begun", func() bool { return c.progress(b) != nil })
}

func (c *reluctantComet) progress(b *testBalancer) *DrainStatus {
	return b.CometsNamed(c.name)[0].Drain
}

// withReluctantComet runs a test with WebSockets on such a comet, whose clients never show up at the second comet.
func withReluctantComet(t *testing.T, sockets int, test func(*testing.T, *testBalancer, *reluctantComet)) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		c := new(reluctantComet)
		c.fakeComet = newFakeComet(t, "a", c.ServeHTTP)
		other := newFakeComet(t, "b", answerOK)
		node := c.node()
		node.MoveKey = reluctantKey
		gossip := gossipOf()
		<-gossip.views
		gossip.view.Store(&cluster.View{Nodes: []cluster.Node{node, other.node()}})
		gossip.views <- gossip.View()
		cfg := DefaultConfig()
		cfg.Routing.SlowStart = 0
		b := runBalancer(t, cfg, gossip)
		b.until("both comets are healthy", func() bool { return b.fleet.Snapshot().NumAccepting() == 2 })
		for range sockets {
			conn := b.dial("/cometd", b.cookieOf(c.fakeComet))
			go func() {
				defer conn.Close()
				conn.ReadMessage()
			}()
		}
		test(t, b, c)
	})
}

func TestPutOffReleasesAreRepeatedAtThePaceOfTheDrain(t *testing.T) {
	const sockets = 40
	withReluctantComet(t, sockets, func(t *testing.T, b *testBalancer, c *reluctantComet) {
		c.beginDrain(b)
		time.Sleep(10 * time.Second)
		if s := c.progress(b); s.Tunnels != 0 || s.Done || c.requests.Load() < 2*sockets {
			t.Errorf("got %+v after %d requests, want repeated requests and no moved client", s, c.requests.Load())
		}
		c.yields.Store(true)
		time.Sleep(time.Second)
		if n := c.progress(b).Tunnels; n == 0 || n > sockets/2 {
			t.Errorf("%d clients have left in a second, want 1 to %d", n, sockets/2)
		}
		b.until("the drain is done", func() bool { return c.progress(b).Done })
		if n, metric := c.progress(b).Tunnels, b.scrape("moved_total"); n != sockets || metric != sockets {
			t.Errorf("got %d moved clients and %v in the metric, want %d", n, metric, sockets)
		}
	})
}

func TestPutOffReleasesEndWithTheFinalOrder(t *testing.T) {
	const sockets = 3
	withReluctantComet(t, sockets, func(t *testing.T, b *testBalancer, c *reluctantComet) {
		c.beginDrain(b)
		time.Sleep(time.Until(c.progress(b).Began.Add(b.conf().DrainTime*3/4)) - drainTick)
		if n := c.orders.Load(); n != 0 {
			t.Errorf("got %d final orders before their time, want 0", n)
		}
		time.Sleep(time.Second)
		if orders, moved := c.orders.Load(), c.progress(b).Tunnels; orders != sockets || moved != sockets {
			t.Errorf("got %d final orders and %d moved clients, want %d of each", orders, moved, sockets)
		}
	})
}

func TestRebalancingDoesNotCountPutOffReleases(t *testing.T) {
	withReluctantComet(t, 4, func(t *testing.T, b *testBalancer, c *reluctantComet) {
		if err := b.Rebalance(); err != nil {
			t.Fatal(err)
		}
		testenv.Until(t, 2*time.Minute, "the rebalancing has ended", func() bool { return !b.Rebalancing().UnderWay() })
		if s := b.Rebalancing(); s.Moved != 0 || s.Even || c.requests.Load() == 0 || c.orders.Load() != 0 {
			t.Errorf("got %+v after %d requests and %d orders, want only requests and no moved client", s, c.requests.Load(), c.orders.Load())
		}
	})
}
