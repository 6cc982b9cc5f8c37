package simcloud_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/test/simcloud"
	"github.com/halleycomet/halley/internal/web/movewire"
)

// These tests aim at the few moments and conditions in which a move would lose something, and which a sample may miss.

var plainWebSocket = clientKinds[1]

// Browser clients do not repeat a subscribe that has failed, so a session that lacks it must end.
func TestSessionDoesNotOutliveADroppedSubscribe(t *testing.T) {
	t.Parallel()
	const quiet = "/quiet"
	for hops := range 2 { // Later, the client sees that its WebSocket has closed, and sends nothing.
		runMove(t, plainWebSocket, true, hops, func(m *disturbedMove) {
			id := m.client.ClientID()
			m.awaitMoment()
			err := m.client.Subscribe(m.Context(), quiet)
			m.awaitEnd()
			m.finish(m.client)
			if session := m.client.Comet().Server.Session(id); session != nil && !session.Subscribed(quiet) {
				m.Errorf("the session has continued without the subscription; the subscribe returned %v", err)
			}
		})
	}
}

// The test plays a balancer whose client's subscribe has gone to a comet that does not have the session.
func TestMisdirectedSubscribeEndsTheSessionAtItsComet(t *testing.T) {
	t.Parallel()
	for name, misdirect := range map[string]func(k *bareClient, to *simcloud.Comet, key string){
		"by the balancer's order": func(k *bareClient, to *simcloud.Comet, key string) {
			order, _ := http.NewRequestWithContext(k.Context(), http.MethodPost, to.URL(), nil)
			order.Header.Set(movewire.Header, movewire.Request{Key: key, Verb: movewire.End, ClientID: k.id}.String())
			response, err := k.http.Do(order)
			if err != nil {
				k.Fatal(err)
			}
			response.Body.Close()
		},
		"on a WebSocket": func(k *bareClient, to *simcloud.Comet, key string) {
			dialer := websocket.Dialer{NetDialContext: k.Network.Host("bare").DialContext}
			conn, _, err := dialer.Dial(strings.Replace(to.URL(), "http", "ws", 1), http.Header{movewire.Header: {key}})
			if err != nil {
				k.Fatal(err)
			}
			defer conn.Close()
			subscribe := fmt.Appendf(nil, `[{"channel":"/meta/subscribe","subscription":"/quiet","clientId":%q}]`, k.id)
			if err := conn.WriteMessage(websocket.TextMessage, subscribe); err != nil {
				k.Fatal(err)
			}
			conn.ReadMessage()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simcloud.Test(t, func(c *simcloud.Cloud) {
				newMoveScene(c, 2)
				k := newBareClient(c)
				k.begin(&c.Balancers[0].Process)
				home, other := k.comet(), c.Comets[0]
				if other == home {
					other = c.Comets[1]
				}
				for _, n := range other.Members.View().Nodes {
					if n.Name == other.Name() {
						misdirect(k, other, n.MoveKey)
					}
				}
				time.Sleep(time.Second)
				if home.Server.Session(k.id) != nil {
					c.Error("the session has continued without the subscription")
				}
			})
		})
	}
}

func TestSessionDoesNotContinueAfterItsWebSocketLostMessages(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		s := newMoveScene(c, 2)
		k := s.addClient(plainWebSocket)
		s.settleUsers()
		old := k.Comet()
		path := old.Port(simcloud.BayeuxPort).With(c.Balancers[0].Host)
		released := make(chan struct{})
		once := sync.OnceFunc(func() { close(released) })
		s.policy.change(func() { s.policy.onSave = func(*comet.Session) { once() } })
		for _, other := range c.Comets {
			if other != old {
				s.feedFrom(feedPause, other)
			}
		}
		path.Freeze()
		time.Sleep(5 * feedPause)
		var leaving sync.WaitGroup
		leaving.Go(old.Stop)
		<-released
		time.Sleep(feedPause)
		path.Cut()
		path.Heal()
		leaving.Wait()
		s.finish(k)
		if k.Handshakes() != 2 {
			c.Errorf("the client has begun %d sessions, want 2", k.Handshakes())
		}
	})
}

func TestSessionDoesNotMoveToACometWithOtherDurableChannels(t *testing.T) {
	forEachTransport(t, func(c *simcloud.Cloud, transport client.Transport) {
		old := c.AddComets(1, simcloud.Durable(durableChannel))[0]
		k := c.AddBalancer().AddClient(transport, []string{durableChannel})
		next := c.AddComets(1, simcloud.Durable("/other"))[0]
		old.Stop()
		c.Settle()
		if k.Handshakes() != 2 || next.Arrivals() != 0 {
			c.Errorf("the client has begun %d sessions and %d have arrived, want 2 and 0", k.Handshakes(), next.Arrivals())
		}
	})
}

func TestLongerMaxIntervalMovesWithTheSession(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		newMoveScene(c, 2)
		k := newBareClient(c)
		balancer := &c.Balancers[0].Process
		k.begin(balancer)
		old := k.comet()
		old.Server.Session(k.id).SetMaxInterval(time.Hour)
		var leaving sync.WaitGroup
		leaving.Go(old.Stop)
		for range 20 {
			k.poll(balancer)
			time.Sleep(100 * time.Millisecond)
		}
		leaving.Wait()
		time.Sleep(time.Minute)
		if _, failure := k.poll(balancer); failure != "" {
			c.Errorf("after a pause of a minute, the connect has the error %q, want none", failure)
		}
	})
}
