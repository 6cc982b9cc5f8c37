//go:build e2e

package released

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/bayeux/client"
	"github.com/halleycomet/halley/bayeux/resume"
	"github.com/halleycomet/halley/e2e/internal/delivery"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const (
	durableChannel = "/durable/numbers"
	plainChannel   = "/plain/numbers"
)

// clientKinds are the extensions that a client may use. A client without any cannot make up for a loss, and is not told of one.
var clientKinds = map[string]func(*client.Config){
	"plain":         func(*client.Config) {},
	"acknowledging": func(c *client.Config) { c.Resume = true },
	"resuming":      func(c *client.Config) { c.Durable = true },
}

// user is a client that has subscribed to both channels through the balancer.
type user struct {
	delivery.Reader
	hasGap atomic.Bool

	mu     sync.Mutex
	events []string // for the message of a failure
}

// connectUsers returns a user of each kind on each transport, once they have all subscribed.
func connectUsers(t *testing.T, s *site, group string) []*user {
	t.Helper()
	var users []*user
	for kind, configure := range clientKinds {
		for _, transport := range []client.Transport{client.LongPolling, client.WebSocket} {
			cfg := client.DefaultConfig(s.front().url())
			cfg.Transports = []client.Transport{transport}
			configure(&cfg)
			users = append(users, connectUser(t, fmt.Sprintf("%s %s client on %s", group, kind, transport), cfg))
		}
	}
	return users
}

func connectUser(t *testing.T, name string, cfg client.Config) *user {
	t.Helper()
	u := new(user)
	u.Name, u.Story = name, u.story
	var k *client.Client
	var isConnected atomic.Bool
	cfg.Proxy = nil
	cfg.MaxNetworkDelay = proc.Patience
	// A stopping comet waits only seconds for a client. So the backoff must not grow while the balancer refuses connections.
	cfg.BackoffMin, cfg.BackoffMax = 100*time.Millisecond, 100*time.Millisecond
	cfg.OnHandshake = func(client.Reply) {
		u.BeginSession()
		for _, channel := range []string{durableChannel, plainChannel} {
			if err := k.Subscribe(t.Context(), channel); err != nil {
				t.Errorf("%s cannot subscribe to %s: %v", name, channel, err)
			}
		}
	}
	cfg.OnConnect = func() { isConnected.Store(true) }
	cfg.OnMessage = func(m *bayeux.Message) { u.Hear([]byte(m.Data)) }
	cfg.OnBreak = func(err error) { u.note("lost its connection", err) }
	cfg.OnDisconnect = func(err error) { u.note("lost its session", err) }
	cfg.OnGap = func(gap resume.Gap) {
		u.note("was told of a gap", gap)
		u.hasGap.Store(true)
	}
	k, err := client.New(cfg)
	must(t, err)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		if err := k.Run(t.Context()); err != nil {
			t.Errorf("%s has given up: %v", name, err)
		}
	})
	testenv.Until(t, proc.Patience, name+" has subscribed", isConnected.Load, u.story)
	return u
}

func (u *user) note(event string, detail any) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.events = append(u.events, fmt.Sprintf("\n\tat %s, it %s: %v", time.Now().Format(time.StampMilli), event, detail))
}

func (u *user) story() string {
	u.mu.Lock()
	defer u.mu.Unlock()
	return strings.Join(u.events, "")
}

// traffic is a backend that publishes numbered messages through the HTTP API, and the users who must get them.
type traffic struct {
	t          *testing.T
	users      []*user
	publishers []*delivery.Publisher
}

// startTraffic starts publishers that go on while processes restart, so that a process gets messages as soon as it takes any.
func startTraffic(t *testing.T, s *site, users []*user) *traffic {
	tr := &traffic{t: t, users: users}
	var readers []*delivery.Reader
	for _, u := range users {
		readers = append(readers, &u.Reader)
	}
	start := func(name string, onFailure delivery.OnFailure, publish func(delivery.Message) error) {
		cfg := delivery.Config{Name: name, Publish: publish, OnFailure: onFailure, Pause: 25 * time.Millisecond, Readers: readers}
		tr.publishers = append(tr.publishers, delivery.Start(t, cfg))
	}
	start("durable through the balancer", delivery.FailTest, func(m delivery.Message) error { return publishDurable(t, s.front(), m) })
	// Plain messages keep their order only if they go through the same comet, so each comet has its own series. A publish
	// that fails is not repeated, because it may have been delivered.
	for _, comet := range s.comets {
		start("plain at "+comet.name, delivery.GoOn, func(m delivery.Message) error {
			_, err := publishRequest(comet, plainChannel, m).send(t)
			return err
		})
	}
	return tr
}

func publishRequest(n *node, channel string, m delivery.Message) request {
	return n.apiRequest(http.MethodPost, "publish", fmt.Sprintf(`{"channel":%q,"data":%s}`, channel, m))
}

// publishDurable repeats a publish with its idempotency key until it is confirmed.
func publishDurable(t *testing.T, n *node, m delivery.Message) error {
	r := publishRequest(n, durableChannel, m)
	r.idempotencyKey = fmt.Sprint(m.By, " ", m.N)
	deadline, again := time.After(proc.Patience), time.NewTicker(10*time.Millisecond)
	defer again.Stop()
	for {
		_, err := r.send(t)
		if err == nil {
			return nil
		}
		select {
		case <-again.C:
		case <-deadline:
			return err
		case <-t.Context().Done():
			return err
		}
	}
}

// expectNothingLost waits until each publisher has had some further messages confirmed, and then judges the users.
func (tr *traffic) expectNothingLost(after string) {
	tr.t.Helper()
	const further = 5
	var before []int
	for _, p := range tr.publishers {
		before = append(before, len(p.Series().Confirmed))
	}
	tr.t.Logf("%s: checking the messages after %s", time.Now().Format(time.StampMilli), after)
	for i, p := range tr.publishers {
		testenv.Until(tr.t, proc.Patience, fmt.Sprintf("%q is confirmed after %s", p.Series().By, after), func() bool {
			return len(p.Series().Confirmed) >= before[i]+further
		})
	}
	tr.judge(after)
}

// stop ends the publishers, and judges the users for the last time.
func (tr *traffic) stop() {
	tr.t.Helper()
	for _, p := range tr.publishers {
		p.Stop()
	}
	tr.judge("the last publish")
}

// judge ends the test unless each user is in its first session, was told of no gap, and gets all messages that are
// confirmed so far, once and in order.
func (tr *traffic) judge(after string) {
	t := tr.t
	t.Helper()
	var all []delivery.Series
	for _, p := range tr.publishers {
		all = append(all, p.Series())
	}
	for _, u := range tr.users {
		if err := u.Await(t, all...).ErrUnlessContinued(); err != nil {
			t.Errorf("after %s: %v", after, err)
		} else if u.hasGap.Load() {
			t.Errorf("after %s: %s: got a gap, want none%s", after, u.Name, u.story())
		}
	}
	if t.Failed() {
		t.FailNow()
	}
}
