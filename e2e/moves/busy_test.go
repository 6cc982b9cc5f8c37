//go:build e2e

package moves

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/e2e/internal/delivery"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// The balancer keeps a WebSocket open through a move only on real sockets. These clients have a request in transit at
// every moment, so each move meets one.
func TestRequestsInTransitDuringMoves(t *testing.T) {
	proc.Repeats(t, "TestBusyClientsNoticeNoMove")
	proc.NeedMachine(t)
	const clients, drains = 6, 4
	s := openScene(&scene{T: t, movesSessions: true}, 2, "--slow-start", "0s")
	witnesses := []*delivery.Reader{s.listenInGo(client.WebSocket)}
	ctx, stop := context.WithCancel(t.Context())
	var busy sync.WaitGroup
	var publishers []*client.Client
	var traffic []*delivery.Publisher
	for i := range clients {
		publisher, subscriber := s.connectInGo(), s.connectInGo()
		publishers = append(publishers, publisher)
		traffic = append(traffic, s.publishInGo(publisher, delivery.Config{
			Name: fmt.Sprint("publisher ", i), Pause: time.Millisecond, Readers: witnesses, OnFailure: delivery.GoOn,
		}))
		busy.Go(func() { s.changeSubscriptions(ctx, subscriber) })
	}
	for i := range drains {
		name := s.comets[i%2].Name
		s.runCommand("drain", "--wait", name)
		s.runCommand("undrain", name)
		s.covered()
	}
	stop()
	busy.Wait()
	for i, p := range traffic {
		p.Stop()
		if sessions, confirmed := publishers[i].Stats().Handshakes, len(p.Series().Confirmed); sessions != 1 || confirmed == 0 {
			t.Errorf("a publisher has begun %d sessions and had %d messages confirmed, want 1 session and some messages", sessions, confirmed)
		}
	}
	s.expectContinued(witnesses, traffic)
}

// changeSubscriptions subscribes and unsubscribes until ctx ends. A change that fails must cost the session, because
// CometD's and Faye's clients would not repeat it otherwise.
func (s *scene) changeSubscriptions(ctx context.Context, c *client.Client) {
	subscribed := "" // the session that has the subscription; another would be refused its unsubscribe
	for ctx.Err() == nil {
		id, change := c.ClientID(), c.Subscribe
		isOn := id != "" && id == subscribed
		if isOn {
			change = c.Unsubscribe
		}
		err := change(s.Context(), "/quiet")
		subscribed = ""
		if !isOn && err == nil {
			subscribed = id
		}
		for deadline := time.Now().Add(proc.Patience); err != nil && id != "" && c.ClientID() == id; time.Sleep(10 * time.Millisecond) {
			if time.Now().After(deadline) {
				s.Errorf("the session goes on, although a change of its subscriptions has failed: %v", err)
				return
			}
		}
		time.Sleep(time.Millisecond)
	}
}

// connectInGo starts a client on a WebSocket, and waits for its session.
func (s *scene) connectInGo() *client.Client {
	s.Helper()
	var isConnected atomic.Bool
	cfg := client.DefaultConfig(s.front.URL())
	cfg.Transports = []client.Transport{client.WebSocket}
	cfg.OnConnect = func() { isConnected.Store(true) }
	c, err := client.New(cfg)
	if err != nil {
		s.Fatal(err)
	}
	s.others.Go(func() { _ = c.Run(s.Context()) }) // an early end makes its requests fail
	testenv.Until(s.T, proc.Patience, "the Go client is connected", isConnected.Load)
	return c
}
