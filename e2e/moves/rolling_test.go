//go:build e2e

package moves

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/delivery"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// step is a fault that a test does itself, when all clients are there.
type step struct{ ready, over chan struct{} }

func (step) String() string { return "what the test does" }

func (f step) Do(ctx context.Context, begun func(string)) error {
	begun(f.String())
	close(f.ready)
	select {
	case <-f.over:
	case <-ctx.Done():
	}
	return nil
}

// All comets are restarted, one after the other, under load: no socket is closed for it, and what a comet had for its
// clients when it was told to leave has come.
func TestRollingRestart(t *testing.T) {
	proc.Repeats(t, "TestEveryRequestIsAnswered and TestDrainingCometLosesOnlyTheMove")
	const burst = 300
	s := open(t, 3)
	f := step{make(chan struct{}), make(chan struct{})}
	end, report := s.crowd(testenv.Clients(60), f)
	all := s.enter(peer.StartHost(t, peer.JavaScript(), ""), peer.JavaScript(), 9)
	select {
	case <-f.ready:
	case r := <-report:
		t.Fatalf("%d of %d clients came in: %v", r.Connected, r.Clients, r.Troubles)
	}
	before, began := marks(all), time.Now()
	quiet := talk(all)
	defer quiet()
	var bursts []delivery.Series
	for i, m := range s.comets {
		w := wire.New(t, m.URL())
		w.MustHandshake()
		var messages []string
		sent := delivery.Series{By: m.Name}
		for n := 1; n <= burst; n++ {
			messages = append(messages, fmt.Sprintf(`{"channel":%q,"id":"b%d","clientId":%q,"data":%s}`, news, n, w.ClientID, delivery.Message{By: m.Name, N: n}))
			sent.Confirmed = append(sent.Confirmed, n)
		}
		bursts = append(bursts, sent)
		if _, err := w.Post(t.Context(), "["+strings.Join(messages, ",")+"]"); err != nil {
			t.Fatal(err)
		}
		if status := m.Stop(proc.Patience); status != 0 {
			t.Errorf("%s ended with status %d", m.Name, status)
		}
		s.again(i)
		// The next burst is for clients that have subscribed again.
		w = wire.New(t, s.comets[i].URL())
		w.MustHandshake()
		back := fmt.Sprintf(`"back %d"`, i)
		for _, c := range all {
			proc.Until(t, proc.Patience, c.Name+" is served again", func() error {
				if c.Copies(news, back) > 0 {
					return nil
				}
				w.MustPublish(news, back)
				return still{c, before[c], began}
			})
		}
	}
	quiet()
	w := wire.New(t, s.comets[0].URL())
	w.MustHandshake()
	for _, c := range all {
		proc.Until(t, proc.Patience, c.Name+" hears the end", func() error {
			w.MustPublish(news, `"end"`)
			if c.Copies(news, `"end"`) == 0 {
				return still{c, before[c], began}
			}
			return nil
		})
		v := reader(c, news).Judge(bursts...)
		if lacking := len(v.Missed) + len(v.Awaited); lacking > 0 || v.Err() != nil {
			t.Errorf("%s lacks %d messages that a comet had taken before it was told to leave; other faults: %v%s",
				c.Name, lacking, v.Err(), story(c, before[c], began))
		}
		if how := closed(c, before[c]); how != "" {
			t.Errorf("the socket of %s was closed (%s):%s", c.Name, how, story(c, before[c], began))
		}
	}
	close(f.over)
	end()
	r := <-report
	o := r.Total
	if o.Away > 0 || o.Doubled > 0 || r.OvertakenInSession > 0 || r.Stray > 0 {
		t.Errorf("%d clients stayed away; %d messages came twice, %d out of order, %d to others",
			o.Away, o.Doubled, r.OvertakenInSession, r.Stray)
	}
	t.Logf("%d clients were hit; half were back after %.0f ms, 99 %% after %.0f ms; of %d deliveries they missed %d; %v",
		o.Hit, o.Back.P50, o.Back.P99, o.Delivered+o.Missed, o.Missed, r.Troubles)
	s.unclosed(r)
}

// talk has clients publish all the time, which nobody listens to, until it is ended.
func talk(all []*peer.Client) (end func()) {
	stop, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		tick := time.NewTicker(10 * time.Millisecond)
		defer tick.Stop()
		sent := map[*peer.Client]int{}
		for n := 0; ; n++ {
			select {
			case <-tick.C:
				// A WebSocket with more than 16 unanswered messages cannot be moved.
				if c := all[n%len(all)]; sent[c]-c.Times("published") < 12 {
					sent[c]++
					c.Publish("/talk", "1", fmt.Sprint(n))
				}
			case <-stop:
				return
			}
		}
	}()
	return sync.OnceFunc(func() { close(stop); <-ended })
}
