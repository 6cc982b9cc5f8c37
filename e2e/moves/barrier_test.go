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

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

// No request fails because it is in transit during a stop or a drain, and each publish is delivered once and in order.
// The first publisher has more requests under way than the balancer can track.
func TestBusyClientsNoticeNoMove(t *testing.T) {
	const clients, series = 4, 24
	s := openScene(&scene{T: t, movesSessions: true}, 2, "--slow-start", "0s")
	witness := s.listenInGo(client.WebSocket)
	ctx, stop := context.WithCancel(t.Context())
	var busy sync.WaitGroup
	defer busy.Wait()
	defer stop()
	repeat := func(pause time.Duration, request func() error) {
		busy.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(pause) {
				if err := request(); err != nil {
					t.Errorf("a request has failed: %v", err)
					return
				}
			}
		})
	}
	var publishers, subscribers []*client.Client
	for range clients {
		subscriber := s.connectInGo()
		subscribers = append(subscribers, subscriber)
		publishers = append(publishers, s.connectInGo())
		repeat(time.Millisecond, func() error {
			return errors.Join(subscriber.Subscribe(t.Context(), "/quiet"), subscriber.Unsubscribe(t.Context(), "/quiet"))
		})
	}
	sent := make([]int, series)
	for i := range sent {
		publisher := publishers[0]
		pause := 50 * time.Millisecond
		if i < clients {
			publisher = publishers[i]
			pause = 2 * time.Millisecond
		}
		repeat(pause, func() error {
			sent[i]++
			return publisher.Publish(t.Context(), news, bayeux.RawJSON(said{By: fmt.Sprint(i), N: sent[i]}.String()))
		})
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

	for _, c := range append(publishers, subscribers...) {
		if n := c.Stats().Handshakes; n != 1 {
			t.Errorf("a client has begun %d sessions, want 1", n)
		}
	}
	if t.Failed() {
		t.Fatalf("the programs have logged:\n%s", s.troubles())
	}
	proc.Until(t, proc.Patience, "the witness has all messages", func() error { return checkSeries(witness.heard(), sent) })
}

// checkSeries returns an error unless heard has the numbers from 1 to sent[i] of each series i, in order.
func checkSeries(heard []said, sent []int) error {
	last := map[string]int{}
	for _, m := range heard {
		if m.N != last[m.By]+1 {
			return fmt.Errorf("in series %s, number %d follows %d", m.By, m.N, last[m.By])
		}
		last[m.By] = m.N
	}
	for i, want := range sent {
		if got := last[fmt.Sprint(i)]; got != want {
			return fmt.Errorf("it has %d messages of series %d, want %d", got, i, want)
		}
	}
	return nil
}
