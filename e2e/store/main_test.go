//go:build e2e && full

// Package store tests `comet store` as real processes: through kills, damaged files, full disks and a change of the secret.
package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap/zaptest"

	"github.com/halleycomet/halley/comet/store"
	"github.com/halleycomet/halley/comet/store/jetstream"
	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/store/engine"
	"github.com/halleycomet/halley/internal/test/storetest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestMain(m *testing.M) { proc.Main(m) }

// node is one `comet store`.
type node struct {
	*proc.Process
	name, addr, dir, secret string
	all                     []string // the value of --store-nodes
}

// startNodes starts a store with a node for each directory.
func startNodes(t *testing.T, dirs ...string) (nodes []*node) {
	var all []string
	for i, dir := range dirs {
		nodes = append(nodes, &node{name: fmt.Sprint("n", i), addr: testenv.Addr(t), dir: dir, secret: "former"})
		all = append(all, nodes[i].name+"="+testenv.Addr(t))
	}
	for _, n := range nodes {
		if len(nodes) > 1 {
			n.all = all
		}
		n.start(t)
	}
	return nodes
}

func (n *node) start(t *testing.T) {
	n.Process = proc.Start(t, proc.Spec{
		Name: n.name, Path: proc.Program(t, "comet"),
		Args: []string{"store", "--listen", n.addr, "--store-dir", n.dir, "--name", n.name, "--log-level", "debug"},
		Env:  []string{"HALLEY_OORT_SECRET=" + n.secret, "HALLEY_STORE_NODES=" + strings.Join(n.all, ",")},
	})
}

func (n *node) check(t *testing.T) error {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	return engine.Check(ctx, n.addr, strings.Split(n.secret, ","))
}

func healthy(t *testing.T, nodes ...*node) {
	t.Helper()
	for _, n := range nodes {
		proc.Until(t, storetest.Patience, n.name+" to be healthy", func() error { return n.check(t) })
	}
}

// connect returns what a comet has of the store.
func connect(t *testing.T, nodes []*node, secrets ...string) store.Store {
	cfg := jetstream.DefaultConfig()
	cfg.Secrets, cfg.Log = secrets, zaptest.NewLogger(t)
	for _, n := range nodes {
		cfg.URLs = append(cfg.URLs, "nats://"+n.addr)
	}
	s, err := jetstream.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { s.Run(t.Context()) })
	return s
}

// traffic is two comets that append and follow.
type traffic struct {
	comets    []store.Store
	followers []*storetest.Follower
	start     uint64
	stop      func()

	mu        sync.Mutex
	confirmed map[string]store.Record // by message
	unknown   int                     // appends that gave up
	last      time.Time               // of a confirmation
	stall     time.Duration           // the longest time without one
}

func startTraffic(t *testing.T, nodes []*node, secrets ...string) *traffic {
	tr := &traffic{confirmed: map[string]store.Record{}}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	tr.stop = func() { cancel(); running.Wait() }
	for range 2 {
		s := connect(t, nodes, secrets...)
		tr.start = storetest.Span(t, s).Start
		tr.comets, tr.followers = append(tr.comets, s), append(tr.followers, storetest.Follow(t, s, tr.start, nil))
	}
	t.Cleanup(tr.stop)
	tr.last = time.Now()
	for p := range 4 {
		running.Go(func() {
			pace := time.Tick(20 * time.Millisecond)
			for i := 0; ctx.Err() == nil; i++ {
				tr.publish(t, tr.comets[p%2], fmt.Sprint("/p/", p), fmt.Sprint(p, "-", i))
				<-pace
			}
		})
	}
	return tr
}

// startTrafficOn starts traffic on a new log of a kind.
func startTrafficOn(t *testing.T, kind cloud.LogKind, nodes []*node) (tr *traffic) {
	kind.Create(t, nodes[0].addr, nodes[0].secret, func() { tr = startTraffic(t, nodes, nodes[0].secret) })
	return tr
}

// publish appends with the patience of a comet.
func (tr *traffic) publish(t *testing.T, s store.Store, channel, key string) {
	ctx, cancel := context.WithTimeout(context.Background(), 8*time.Second)
	defer cancel()
	r := store.Record{Channel: channel, Message: fmt.Appendf(nil, `{"data":"%s%2000s"}`, key, "")}
	var err error
	r.Position, err = s.Append(ctx, key, r)
	tr.mu.Lock()
	defer tr.mu.Unlock()
	switch {
	case err == nil:
		tr.confirmed[string(r.Message)] = r
		tr.stall, tr.last = max(tr.stall, time.Since(tr.last)), time.Now()
	case errors.Is(err, store.ErrRefused):
		t.Errorf("append %s: %v", key, err)
	default:
		tr.unknown++
	}
}

func (tr *traffic) counts() (confirmed, unknown int) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	return len(tr.confirmed), tr.unknown
}

// flows waits for further confirmations, and prints the longest stall since its last call.
func (tr *traffic) flows(t *testing.T, event string) {
	t.Helper()
	before, _ := tr.counts()
	testenv.Until(t, storetest.Patience, "appends after "+event, func() bool { n, _ := tr.counts(); return n > before+100 })
	tr.mu.Lock()
	defer tr.mu.Unlock()
	t.Logf("STALL %v: %s", tr.stall.Round(10*time.Millisecond), event)
	tr.stall = 0
}

// audit ends the traffic. Each confirmed message has to be kept at its position, none twice, and each follower has to
// have had exactly what is kept.
func (tr *traffic) audit(t *testing.T) {
	t.Helper()
	tr.stop()
	storetest.Append(t, tr.comets[0], "/end", "end") // what gave up is decided before this
	kept := storetest.ReadAll(t, tr.comets[1], tr.start, "/**")
	seen := map[string]bool{}
	for _, r := range kept {
		if seen[string(r.Message)] {
			t.Errorf("kept twice: %.30s", r.Message)
		}
		seen[string(r.Message)] = true
	}
	want := slices.SortedFunc(maps.Values(tr.confirmed), func(a, b store.Record) int { return cmp.Compare(a.Position, b.Position) })
	got := slices.DeleteFunc(slices.Clone(kept), func(r store.Record) bool { return tr.confirmed[string(r.Message)].Position == 0 })
	storetest.Same(t, "the confirmed messages", got, want)
	for _, f := range tr.followers {
		storetest.Same(t, "Follow", f.Wait(t, len(kept)), kept)
	}
	t.Logf("%d confirmed, %d with an unknown outcome, %d kept", len(want), tr.unknown, len(kept)-1)
}
