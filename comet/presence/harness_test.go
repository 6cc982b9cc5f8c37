package presence_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/comet"
	"github.com/halleycomet/halley/comet/node"
	"github.com/halleycomet/halley/internal/test/testenv"
)

const (
	room    = "/rooms/1"
	asking  = "/presence/rooms/1"
	linger  = 10 * time.Second
	settled = time.Second // a change has been shared and told
)

func TestMain(m *testing.M) { testenv.Main(m) }

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startAlone runs a comet that serves alone. It must be called in testenv.Run.
func startAlone(t *testing.T, options ...func(*node.Config)) *node.Node {
	cfg := node.Config{URL: "http://alone/cometd", PresenceChannels: []string{"/rooms/*"}, Server: new(comet.DefaultConfig())}
	for _, option := range options {
		option(&cfg)
	}
	n, err := node.New(cfg)
	must(t, err)
	var running sync.WaitGroup
	running.Go(func() { n.Run(testenv.Context(t)) })
	t.Cleanup(running.Wait)
	synctest.Wait()
	return n
}

// tab is a session that records the data of its messages.
type tab struct {
	*comet.LocalSession
	t testing.TB

	mu  sync.Mutex
	got []bayeux.RawJSON
}

func open(t testing.TB, n *node.Node, user string, channels ...string) *tab {
	t.Helper()
	b := &tab{LocalSession: n.Server().NewLocalSession(), t: t}
	must(t, b.Handshake(""))
	if user != "" {
		must(t, n.Seti().Associate(user, b.Session()))
	}
	for _, channel := range channels {
		must(t, b.subscribe(channel))
	}
	return b
}

func (b *tab) subscribe(channel string) error {
	return b.Subscribe(channel, func(m *bayeux.Message) {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.got = append(b.got, m.Data)
	})
}

// take returns what has come since the last call.
func (b *tab) take() (got []bayeux.RawJSON) {
	synctest.Wait()
	b.mu.Lock()
	defer b.mu.Unlock()
	got, b.got = b.got, nil
	return got
}

// gets lets time pass, and checks what has come.
func (b *tab) gets(after time.Duration, want ...bayeux.RawJSON) {
	b.t.Helper()
	time.Sleep(after)
	if got := b.take(); !slices.Equal(got, want) {
		b.t.Fatalf("got %.400s, want %.400s", got, want)
	}
}

// page keeps a list of users as a page would, and fails if a message contradicts those before it.
type page struct {
	users map[string]bool // nil: unknown
	count int
	left  []string // who has ever vanished from the list
}

func (p *page) read(t testing.TB, messages ...bayeux.RawJSON) *page {
	t.Helper()
	for _, data := range messages {
		var m struct {
			Users, Joined, Left []string
			Count               int
		}
		must(t, json.Unmarshal([]byte(data), &m))
		switch {
		case m.Users != nil:
			m.Left = slices.DeleteFunc(p.names(), func(user string) bool { return slices.Contains(m.Users, user) })
			m.Joined, p.users = m.Users, map[string]bool{}
		case m.Count > 200:
			p.users, p.count = nil, m.Count
			continue
		case p.users == nil, len(m.Joined)+len(m.Left) == 0, slices.ContainsFunc(m.Left, func(user string) bool { return !p.users[user] }):
			t.Fatalf("%s after %q", data, p.names())
		}
		for _, user := range m.Joined {
			if p.users[user] {
				t.Fatalf("%s after %q", data, p.names())
			}
			p.users[user] = true
		}
		for _, user := range m.Left {
			delete(p.users, user)
		}
		p.count, p.left = m.Count, append(p.left, m.Left...)
		if len(p.users) != m.Count {
			t.Fatalf("%s leads to %q", data, p.names())
		}
	}
	return p
}

func (p *page) names() []string { return slices.Sorted(maps.Keys(p.users)) }

func usersOf(t testing.TB, n *node.Node, channel string) []string {
	t.Helper()
	users, err := n.Presence().Users(t.Context(), channel)
	must(t, err)
	must(t, n.Presence().Check())
	return users
}

// metrics returns the values in the order of their names: uncounted, users of the cloud and local ones, and watchers.
func metrics(t testing.TB, n *node.Node) string {
	t.Helper()
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(n.Presence().Collector())
	families, err := registry.Gather()
	must(t, err)
	var values []int
	for _, family := range families {
		for _, m := range family.GetMetric() {
			values = append(values, int(m.GetCounter().GetValue()+m.GetGauge().GetValue()))
		}
	}
	return fmt.Sprint(values)
}
