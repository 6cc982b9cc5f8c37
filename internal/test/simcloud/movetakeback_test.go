package simcloud_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/fasthttp/websocket"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/internal/test/simcloud"
	"github.com/halleycomet/halley/internal/web/movewire"
)

// These tests release single sessions, which the old comet has to take back if they cannot leave.

// orderRelease gives a comet the order that a draining balancer would give, at a moment that the test chooses.
func (p *poller) orderRelease(k *simcloud.Comet) (result movewire.Result) {
	p.Helper()
	order := movewire.Request{Verb: movewire.Release, ClientID: p.id}
	for _, n := range k.Members.View().Nodes {
		if n.Name == k.Name() {
			order.Key = n.MoveKey
		}
	}
	request, _ := http.NewRequestWithContext(p.Context(), http.MethodPost, k.URL(), nil)
	request.Header.Set(movewire.Header, order.String())
	request.Header.Set(movewire.RepeatsHeader, "1")
	response, err := p.http.Do(request)
	if err != nil {
		p.Fatal(err)
	}
	defer response.Body.Close()
	if err := json.NewDecoder(response.Body).Decode(&result); err != nil {
		p.Fatal(err)
	}
	return result
}

// releaseAt has a comet release the session, so that the poller's next request leads to a claim.
func (p *poller) releaseAt(k *simcloud.Comet) {
	p.Helper()
	p.Until(k.Name()+" releases "+p.name, func() bool { return p.orderRelease(k).Released })
}

// expectServedBy polls once, and fails the test unless that succeeds at this comet.
func (p *poller) expectServedBy(k *simcloud.Comet) {
	p.Helper()
	if isServed := p.connect(); !isServed || !p.isAt(k) {
		p.Errorf("%s is served: %t, and is at %s: %t; want both", p.name, isServed, k.Name(), p.isAt(k))
	}
}

// addResident gives a comet a client that uses no balancer, and subscribes to burstChannel.
func (s *askScene) addResident(k *simcloud.Comet) {
	login := s.newLogin()
	k.AddClient(client.WebSocket, []string{burstChannel}, func(cfg *client.Config) {
		cfg.HandshakeExt = func() bayeux.RawJSON { return login }
	})
	s.Settle()
}

// Moves may use a quarter of the limit, and each takes about six times the bytes of its queue.
func TestNewCometReservesMemoryForTheTimeOfAMove(t *testing.T) {
	t.Parallel()
	const queue = 128 << 10
	for name, hasRoom := range map[string]bool{"no queue fits": false, "one queue fits at a time": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simcloud.Test(t, func(c *simcloud.Cloud) {
				s := newAskScene(c, func(cfg *simcloud.CometConfig) { cfg.Server.MaxQueueBytes = 2 * queue })
				s.addPoller(burstChannel)
				s.addPoller(burstChannel)
				s.options = append(s.options, func(cfg *simcloud.CometConfig) {
					cfg.Server.MaxTotalQueueBytes = 16 * queue
					if hasRoom {
						cfg.Server.MaxTotalQueueBytes = 40 * queue
					}
				})
				want := s.addComet()
				if !hasRoom {
					want = s.old
				}
				s.feeds = append(s.feeds, s.burst(s.old, queue))
				for _, p := range s.pollers {
					p.releaseAt(s.old)
					p.expectServedBy(want)
				}
				s.expectPollersContinued()
			})
		})
	}
}

// The second balancer knows only the comet that has made the clientId, which is full by then.
func TestSearchLearnsWhichCometHasToTakeASessionBack(t *testing.T) {
	t.Parallel()
	simcloud.Test(t, func(c *simcloud.Cloud) {
		s := newAskScene(c, func(cfg *simcloud.CometConfig) { cfg.Server.MaxSessions = 1 })
		second := c.AddBalancer()
		p := s.addPoller()
		holder := s.addComet()
		p.releaseAt(s.old)
		p.expectServedBy(holder)
		s.addResident(s.old)
		p.releaseAt(holder)
		p.front = second
		p.expectServedBy(holder)
	})
}

func TestSessionIsTakenBackForALongCallBeforeTheBarrier(t *testing.T) {
	t.Parallel()
	withBarrierSocket(t, func(b *barrierSocket) {
		const result = "at last"
		mayReturn := make(chan struct{})
		_, err := b.comet().Server.HandleCall("slow", func(ctx context.Context, _ *comet.Message) (any, error) {
			select {
			case <-mayReturn:
			case <-ctx.Done():
			}
			return result, ctx.Err()
		})
		if err != nil {
			b.Fatal(err)
		}
		b.subscribe("/first")
		b.write(websocket.PingMessage, movewire.ReleaseRequest(b.key))
		b.expect(successfulReply, movewire.BarrierPing)
		b.write(websocket.TextMessage, fmt.Sprintf(`[{"channel":"/service/slow","id":"1","data":{},"clientId":%q}]`, b.id))
		b.write(websocket.PongMessage, movewire.BarrierPong(b.key))
		b.expect(successfulReply, string(movewire.Finished))

		front := &b.Balancers[0].Process
		if _, failure := b.poll(front); failure != "" {
			b.Errorf("a connect during the call got the error %q, want none", failure)
		}
		close(mayReturn)
		time.Sleep(time.Second)
		if got, failure := b.poll(front); !slices.Equal(got, []string{result}) {
			b.Errorf("a connect after the call got %q and the error %q, want %q", got, failure, result)
		}
	})
}
