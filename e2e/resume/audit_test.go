//go:build e2e

package resume

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/wire"
)

// subscriber is a client with its subscriptions.
type subscriber struct {
	*peer.Client
	subscriptions []string
}

// subscribe opens a client with its library's default options, and waits until it has its subscriptions.
func subscribe(t *testing.T, h *peer.Host, o peer.Options, subscriptions ...string) subscriber {
	t.Helper()
	o.Defaults = true
	c := h.Open(t, o)
	for _, name := range subscriptions {
		if o.Project == jsforce {
			c.Replay(name, -1)
		} else {
			c.Subscribe(name)
		}
	}
	for _, name := range subscriptions {
		c.Subscribed(proc.Patience, 0, name)
	}
	return subscriber{c, subscriptions}
}

// subscribeAll opens a client of each kind, with halley.js.
func subscribeAll(t *testing.T, h *peer.Host, kinds []peer.Options, url string, subscriptions ...string) (all []subscriber) {
	t.Helper()
	for _, o := range kinds {
		o.URL, o.Resume = url, true
		all = append(all, subscribe(t, h, o, subscriptions...))
	}
	return all
}

// callbacks returns how many of the subscriptions match a channel. Both libraries pass a message to each of them.
func (s subscriber) callbacks(channel string) (n int) {
	for _, name := range s.subscriptions {
		if bayeux.Covers(name, channel) {
			n++
		}
	}
	return n
}

// numbers returns what the application got on a channel.
func (s subscriber) numbers(channel string) (numbers []int) {
	for _, e := range s.All() {
		if e.Event == "message" && e.Channel == channel {
			var data struct{ N int }
			json.Unmarshal(e.Data, &data)
			numbers = append(numbers, data.N)
		}
	}
	return numbers
}

// gaps returns the gaps that the application was told of.
func (s subscriber) gaps() (gaps []string) {
	for _, e := range s.All() {
		if e.Event == "gap" {
			gaps = append(gaps, e.Channel+" "+e.Error)
		}
	}
	return gaps
}

// ledger publishes numbered messages, each of which must be confirmed.
type ledger struct {
	t   *testing.T
	url string

	mu        sync.Mutex
	last      int
	confirmed map[string][]int // by channel
}

func newLedger(t *testing.T, url string) *ledger {
	return &ledger{t: t, url: url, confirmed: map[string][]int{}}
}

// publish has a session for each message, because one that does not connect expires.
func (l *ledger) publish(channel string) int {
	l.mu.Lock()
	l.last++
	n := l.last
	l.mu.Unlock()
	w := wire.New(l.t, l.url)
	defer w.Close()
	reply, err := w.Handshake()
	if err == nil {
		reply, err = w.Publish(channel, fmt.Sprintf(`{"n":%d,"of":"the test"}`, n))
	}
	if err != nil || !reply.Successful {
		l.t.Errorf("publish %d on %s: %v %s", n, channel, err, reply.Error)
	}
	w.Disconnect()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.confirmed[channel] = append(l.confirmed[channel], n)
	return n
}

// flow has two publishers race on the channels, so that only the store decides the order.
func (l *ledger) flow(channels ...string) (stop func()) {
	ctx, cancel := context.WithCancel(l.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		pace := time.Tick(250 * time.Millisecond)
		for i := 0; ctx.Err() == nil; i++ {
			var pair sync.WaitGroup
			for range 2 {
				pair.Go(func() { l.publish(channels[i%len(channels)]) })
			}
			pair.Wait()
			<-pace
		}
	})
	stop = func() { cancel(); running.Wait() }
	l.t.Cleanup(stop)
	return stop
}

// reaches publishes a message, and waits until all who subscribe to its channel have it.
func (l *ledger) reaches(all []subscriber, channel string) {
	l.t.Helper()
	n := l.publish(channel)
	field := fmt.Appendf(nil, `"n":%d,`, n)
	for _, s := range all {
		proc.Until(l.t, proc.Patience, fmt.Sprintf("%s gets %d on %s", s.Name, n, channel), func() error {
			if s.Count(func(e peer.Event) bool { return bytes.Contains(e.Data, field) }) < s.callbacks(channel) {
				events := s.All()
				return fmt.Errorf("its last events: %+v", events[max(0, len(events)-5):])
			}
			return nil
		})
	}
}

// audit demands that each callback got each message once, those of a channel in the same order for all. Nobody may be
// publishing.
func (l *ledger) audit(all []subscriber, wantGaps ...string) {
	l.t.Helper()
	for channel := range l.confirmed {
		l.reaches(all, channel)
		var order []int
		for _, s := range all {
			got, copies := s.numbers(channel), s.callbacks(channel)
			want := slices.Sorted(slices.Values(slices.Repeat(l.confirmed[channel], copies)))
			if sorted := slices.Sorted(slices.Values(got)); !slices.Equal(sorted, want) {
				l.t.Errorf("%s on %s, with %d callbacks, missed %.200s and has in excess %.200s", s.Name, channel, copies,
					fmt.Sprint(without(want, got)), fmt.Sprint(without(got, want)))
			} else if got = firstOfEach(got); order == nil {
				order = got
			} else if copies > 0 && !slices.Equal(got, order) {
				l.t.Errorf("%s has another order on %s:\n%v\n%v", s.Name, channel, got, order)
			}
		}
	}
	for _, s := range all {
		if got := s.gaps(); !slices.Equal(got, wantGaps) {
			l.t.Errorf("%s was told of the gaps %q, want %q", s.Name, got, wantGaps)
		}
	}
	l.t.Logf("%d messages, %d clients", l.last, len(all))
}

// firstOfEach leaves out repeats. The callbacks of overlapping subscriptions each catch up at their own pace.
func firstOfEach(numbers []int) (first []int) {
	for _, n := range numbers {
		if !slices.Contains(first, n) {
			first = append(first, n)
		}
	}
	return first
}

// without returns what is left of all when each of some is taken out once.
func without(all, some []int) []int {
	all = slices.Clone(all)
	for _, n := range some {
		if i := slices.Index(all, n); i >= 0 {
			all = slices.Delete(all, i, i+1)
		}
	}
	return all
}

// newSessions calls fault, and waits until each client has a new session.
func newSessions(all []subscriber, fault func()) {
	var marks []int
	for _, s := range all {
		marks = append(marks, s.Mark())
	}
	fault()
	for i, s := range all {
		s.Handshaken(proc.Patience, marks[i])
	}
}
