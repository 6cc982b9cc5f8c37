//go:build e2e

package audit

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"
)

// channels are all that get messages. The last one gets few.
var channels = []string{"/orders/eu", "/orders/us", "/orders/us/west", "/chat/lobby", "/news/today", "/quiet/room"}

// publisher is a way into the log.
type publisher struct {
	name string
	pace time.Duration
	// publish sends id as a message's data. If that is confirmed, at once or later, it tells the ledger.
	publish func(ctx context.Context, channel, id string)
}

func startPublishers(t *testing.T, l *ledger, publishers []publisher) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	quiet := len(channels) - 1
	for _, p := range publishers {
		running.Go(func() {
			pace := time.Tick(p.pace)
			for i := 1; ctx.Err() == nil; i++ {
				channel := channels[i%quiet]
				if i%47 == 0 {
					channel = channels[quiet]
				}
				p.publish(ctx, channel, l.beginPublish(p.name))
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
	return publisher{name, 150 * time.Millisecond, func(ctx context.Context, channel, id string) {
		ctx, cancel := context.WithTimeout(ctx, time.Minute) // a key lasts longer
		defer cancel()
		pace := time.Tick(100 * time.Millisecond)
		for ctx.Err() == nil && postMessage(ctx, s, l, servers[turn%len(servers)].addr, channel, id) != nil {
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

// newClientPublisher has the applications of a device publish in turn. They repeat nothing, but their libraries may.
func newClientPublisher(d device) publisher {
	apps, turn := d.applications(), 0
	return publisher{d.String(), 3 * time.Second / time.Duration(len(apps)), func(_ context.Context, channel, id string) {
		turn++
		d.publish(apps[turn%len(apps)], channel, id)
	}}
}
