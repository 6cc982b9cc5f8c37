//go:build e2e

package audit

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"testing"
	"time"
)

// channels are all that get messages. The last one gets few.
var channels = []string{"/orders/eu", "/orders/us", "/orders/us/west", "/chat/lobby", "/news/today", "/quiet/room"}

// At every burstPeriod-th turn, a publisher sends burstSize messages at once. They are written as a batch.
const burstPeriod, burstSize = 7, 12

// message has its id as its data.
type message struct {
	Channel string `json:"channel"`
	ID      string `json:"data"`
}

// publisher is a way into the log.
type publisher struct {
	name string
	pace time.Duration
	// publish tells the ledger of each message that is confirmed, at once or later.
	publish func(context.Context, []message)
}

func startPublishers(t *testing.T, l *ledger, publishers []publisher) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	quiet := len(channels) - 1
	for _, p := range publishers {
		running.Go(func() {
			pace := time.Tick(p.pace)
			for turn := 1; ctx.Err() == nil; turn++ {
				messages := make([]message, 1)
				if turn%burstPeriod == 0 {
					messages = make([]message, burstSize)
				}
				for i := range messages {
					messages[i] = message{channels[(turn+i)%quiet], l.beginPublish(p.name)}
				}
				if turn%47 == 0 {
					messages[0].Channel = channels[quiet]
				}
				p.publish(ctx, messages)
				<-pace
			}
		})
	}
	return func() { cancel(); running.Wait() }
}

// newAPIPublisher repeats a request with its key, at the balancer and at each comet in turn. So messages are also
// published while no client can get them.
func newAPIPublisher(s *site, l *ledger, name string) publisher {
	servers, turn := append([]*server{s.balancer}, s.comets...), 0
	return publisher{name, 150 * time.Millisecond, func(ctx context.Context, messages []message) {
		ctx, cancel := context.WithTimeout(ctx, time.Minute) // a key lasts longer
		defer cancel()
		pace := time.Tick(100 * time.Millisecond)
		for ctx.Err() == nil && postList(ctx, s, l, servers[turn%len(servers)].addr, messages) != nil {
			turn++
			<-pace
		}
	}}
}

func postMessage(ctx context.Context, s *site, l *ledger, addr, channel, id string) error {
	var answer struct{ Position uint64 }
	err := s.callAPI(ctx, addr, "publish", id, fmt.Sprintf(`{"channel":%q,"data":%q}`, channel, id), &answer)
	if err == nil {
		l.confirmPublish(id, answer.Position)
	}
	return err
}

func postList(ctx context.Context, s *site, l *ledger, addr string, messages []message) error {
	if len(messages) == 1 {
		return postMessage(ctx, s, l, addr, messages[0].Channel, messages[0].ID)
	}
	body, err := json.Marshal(messages)
	if err != nil {
		return err
	}
	var answer struct{ Results []struct{ Position uint64 } }
	if err := s.callAPI(ctx, addr, "publish", messages[0].ID, string(body), &answer); err != nil {
		return err
	}
	for i, m := range messages {
		if i >= len(answer.Results) || (i > 0 && answer.Results[i].Position <= answer.Results[i-1].Position) {
			s.t.Errorf("the list %v got the positions %v", messages, answer.Results)
			break
		}
		l.confirmPublish(m.ID, answer.Results[i].Position)
	}
	return nil
}

// newClientPublisher has the applications of a device publish in turn. They repeat nothing, but their libraries may.
func newClientPublisher(d device) publisher {
	apps, turn := d.applications(), 0
	return publisher{d.String(), 3 * time.Second / time.Duration(len(apps)), func(_ context.Context, messages []message) {
		turn++
		for _, m := range messages {
			d.publish(apps[turn%len(apps)], m.Channel, m.ID)
		}
	}}
}
