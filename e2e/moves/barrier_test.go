//go:build e2e

package moves

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/e2e/internal/delivery"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

// No request fails because it is in transit during a stop or a drain, and each publish is delivered once and in order.
// The first publisher has more requests under way than the balancer can track.
func TestBusyClientsNoticeNoMove(t *testing.T) {
	proc.NeedMachine(t)
	const clients, series = 4, 24
	s := openScene(&scene{T: t, movesSessions: true}, 2, "--slow-start", "0s")
	witnesses := []*delivery.Reader{s.listenInGo(client.WebSocket)}
	ctx, stop := context.WithCancel(t.Context())
	var busy sync.WaitGroup
	defer busy.Wait()
	defer stop()
	var publishers, subscribers []*client.Client
	for range clients {
		subscriber := s.connectInGo()
		subscribers = append(subscribers, subscriber)
		publishers = append(publishers, s.connectInGo())
		busy.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
				if err := errors.Join(subscriber.Subscribe(t.Context(), "/quiet"), subscriber.Unsubscribe(t.Context(), "/quiet")); err != nil {
					t.Errorf("a request has failed: %v", err)
					return
				}
			}
		})
	}
	var traffic []*delivery.Publisher
	for i := range series {
		publisher := publishers[0]
		pause := 50 * time.Millisecond
		if i < clients {
			publisher = publishers[i]
			pause = 2 * time.Millisecond
		}
		traffic = append(traffic, s.publishInGo(publisher, delivery.Config{Name: fmt.Sprint("series ", i), Pause: pause, Readers: witnesses}))
	}

	for i, m := range s.comets {
		if out := s.runCommand("drain", "--wait", m.Name); !strings.Contains(out, "had to handshake: 0") {
			t.Errorf("the drain of %s says:\n%s", m.Name, out)
		}
		s.runCommand("undrain", m.Name)
		s.covered()
		s.comets[1-i].Stop(proc.Patience)
		s.again(1 - i)
	}
	stop()
	busy.Wait()
	for _, p := range traffic {
		p.Stop()
	}

	for _, c := range append(publishers, subscribers...) {
		if n := c.Stats().Handshakes; n != 1 {
			t.Errorf("a client has begun %d sessions, want 1", n)
		}
	}
	s.expectContinued(witnesses, traffic)
}
