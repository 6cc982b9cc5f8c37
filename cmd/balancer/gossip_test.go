package main

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/net/hostaddr"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// member makes a node on loopback.
func member(t *testing.T, name string, role cluster.Role, change func(*cluster.Config)) *cluster.Cluster {
	t.Helper()
	cfg := cluster.DefaultConfig()
	cfg.Name, cfg.Tag, cfg.Role = name, string(sticky.NewTag()), role
	cfg.Bind = testenv.Addr(t)
	if role == cluster.RoleComet {
		cfg.URL = "http://127.0.0.1:8081/cometd"
	}
	change(&cfg)
	c, err := cluster.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// running runs something until the test ends.
func running(t *testing.T, run func(context.Context) error) {
	ctx, cancel := context.WithCancel(testenv.Context(t))
	ended := make(chan error, 1)
	go func() { ended <- run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

func noAddrWatcher() hostaddr.Watcher { return hostaddr.Watcher{} }

// Once Synced is closed, View has the other nodes. Otherwise a balancer would become ready without comets.
func TestViewIsThereWhenSynced(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := member(t, "a", cluster.RoleComet, func(*cluster.Config) {})
		running(t, a.Run)
		<-a.Started()
		for range 5 {
			g, err := newGossip(func(*cluster.View) (*cluster.Cluster, error) {
				return member(t, "b", cluster.RoleBalancer, func(cfg *cluster.Config) { cfg.Join = []string{a.Addr()} }), nil
			}, noAddrWatcher, zap.NewNop())
			if err != nil {
				t.Fatal(err)
			}
			running(t, g.run)
			select {
			case <-g.Synced():
			case <-time.After(10 * time.Second):
				t.Fatal("not synced")
			}
			if v := g.View(); len(v.Nodes) < 2 {
				t.Fatalf("synced with %d nodes", len(v.Nodes))
			}
		}
	})
}

// While gossip cannot restart, the balancer keeps its last view. Afterwards it finds those nodes without a join list.
func TestGossipRestarts(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := member(t, "a", cluster.RoleComet, func(*cluster.Config) {})
		running(t, a.Run)
		<-a.Started()
		var tries atomic.Int32
		var last atomic.Pointer[cluster.Cluster]
		g, err := newGossip(func(former *cluster.View) (*cluster.Cluster, error) {
			try := tries.Add(1)
			c := member(t, "b", cluster.RoleBalancer, func(cfg *cluster.Config) {
				cfg.Former = former
				switch try {
				case 1:
					cfg.Join = []string{a.Addr()}
				case 3:
					cfg.Bind = a.Addr() // taken
				}
			})
			last.Store(c)
			if try == 2 {
				return nil, errors.New("no address")
			}
			return c, nil
		}, noAddrWatcher, zap.NewNop())
		if err != nil {
			t.Fatal(err)
		}
		running(t, g.run)
		<-g.Synced()
		knows := func(v *cluster.View) bool {
			return slices.ContainsFunc(v.Nodes, func(n cluster.Node) bool { return n.Name == "a" })
		}
		if err := g.leave(testenv.Context(t)); err != nil {
			t.Fatal(err)
		}
		if err := g.rejoin(testenv.Context(t)); err == nil {
			t.Fatal("it is back without an address")
		}
		ctx, cancel := context.WithTimeout(testenv.Context(t), 30*time.Second)
		defer cancel()
		for v := range a.Watch(ctx) {
			if !knows(g.View()) {
				t.Fatalf("the balancer has forgotten the comet: %v", g.View().Nodes)
			}
			if slices.ContainsFunc(v.Nodes, func(n cluster.Node) bool { return n.State == cluster.Up && n.Addr == last.Load().Addr() }) && tries.Load() >= 4 {
				if g.current.Load() != last.Load() {
					t.Error("its address and its metrics are those of an incarnation that has ended")
				}
				return
			}
		}
		t.Fatalf("no member again after %d tries", tries.Load())
	})
}

// A balancer whose successor has failed comes back with what it knew: it finds the others with nobody on its
// join list.
func TestGossipComesBack(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		a := member(t, "a", cluster.RoleComet, func(*cluster.Config) {})
		running(t, a.Run)
		<-a.Started()
		var now *cluster.Cluster
		g, err := newGossip(func(former *cluster.View) (*cluster.Cluster, error) {
			now = member(t, "b", cluster.RoleBalancer, func(cfg *cluster.Config) {
				cfg.Former = former
				if now == nil {
					cfg.Join = []string{a.Addr()}
				}
			})
			return now, nil
		}, noAddrWatcher, zap.NewNop())
		if err != nil {
			t.Fatal(err)
		}
		running(t, g.run)
		<-g.Synced()
		ctx, cancel := context.WithTimeout(testenv.Context(t), 30*time.Second)
		defer cancel()
		if err := errors.Join(g.leave(ctx), g.rejoin(ctx)); err != nil {
			t.Fatal(err)
		}
		select {
		case <-g.restarted: // its address is told then
		case <-ctx.Done():
			t.Fatal("nobody is told that it is back")
		}
		if g.current.Load() != now {
			t.Error("its address and its metrics are those of the incarnation that has ended")
		}
		sees := func(views <-chan *cluster.View, addr string) {
			t.Helper()
			for {
				select {
				case v, ok := <-views:
					if ok && slices.ContainsFunc(v.Nodes, func(n cluster.Node) bool { return n.State == cluster.Up && n.Addr == addr }) {
						return
					}
				case <-ctx.Done():
					t.Fatalf("%s is not seen", addr)
				}
			}
		}
		sees(a.Watch(ctx), now.Addr())
		late := member(t, "c", cluster.RoleComet, func(cfg *cluster.Config) { cfg.Join = []string{a.Addr()} })
		running(t, late.Run)
		<-late.Started()
		sees(g.Watch(ctx), late.Addr()) // it learns of new comets as before
	})
}

// If the gossip address cannot be bound at startup, the balancer exits with an error.
func TestFirstGossipFails(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		g, err := newGossip(func(*cluster.View) (*cluster.Cluster, error) {
			return member(t, "b", cluster.RoleBalancer, func(cfg *cluster.Config) {
				cfg.Bind = "192.0.2.1:0" // for documentation: no machine has it
			}), nil
		}, noAddrWatcher, zap.NewNop())
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(testenv.Context(t), 10*time.Second)
		defer cancel()
		if err := g.run(ctx); err == nil {
			t.Error("it goes on without gossip")
		}
	})
}
