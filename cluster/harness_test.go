package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/internal/net/testhook"
	"github.com/halleycomet/halley/internal/test/memnet"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestMain(m *testing.M) { testenv.Main(m) }

// patience bounds every wait for a condition; no test takes as long as that. What gossip has missed comes
// with the first exchange of the full state, up to twice SyncInterval after the start.
const patience = time.Minute

// network is a network in memory with a host for each node.
type network struct {
	*memnet.Network
	hosts map[string]*memnet.Host // by gossip address
	side  map[string]int          // likewise; nodes on different sides do not reach each other
}

// newNetwork must be called in testenv.Run.
func newNetwork(t *testing.T) *network {
	n := &network{Network: testenv.Network(t), hosts: make(map[string]*memnet.Host), side: make(map[string]int)}
	n.SetLatency(time.Millisecond)
	return n
}

const gossipPort = 7946

// hostOf returns the host on which a node with this configuration runs: the one of its Bind, or else one of its own.
func (n *network) hostOf(cfg Config) *memnet.Host {
	if host := n.hosts[cfg.Bind]; host != nil {
		return host
	}
	host := n.Host(cfg.Name + "." + cfg.Tag)
	n.hosts[host.Addr(gossipPort)] = host
	return host
}

// put moves running nodes to a side, by their gossip addresses. All begin on side 0.
func (n *network) put(side int, addrs ...string) {
	for _, addr := range addrs {
		n.side[addr] = side
	}
	for a, from := range n.hosts {
		for b, to := range n.hosts {
			if n.side[a] == n.side[b] {
				from.With(to).Heal()
			} else {
				from.With(to).Swallow()
			}
		}
	}
}

// dial connects a host that is no node to a gossip address.
func (n *network) dial(tb testing.TB, addr string) net.Conn {
	tb.Helper()
	conn, err := n.Host("stranger").DialContext(tb.Context(), "tcp", addr)
	if err != nil {
		tb.Fatal(err)
	}
	return conn
}

const anyPort = "127.0.0.1:0"

// testConfig is a node of the test's cluster, with the default times.
func testConfig(name, tag string) Config {
	cfg := DefaultConfig()
	cfg.Name, cfg.Tag, cfg.Role = name, tag, RoleComet
	cfg.URL = "http://" + name + "." + tag + ".example:8080/cometd"
	cfg.Bind = anyPort
	return cfg
}

// node is a running Cluster.
type node struct {
	*Cluster
	tb   testing.TB
	stop context.CancelCauseFunc
	done chan error
	net  *network
	logs *observer.ObservedLogs
}

// start runs a node on net, or on loopback if net is nil. The node is stopped with the test.
func start(tb testing.TB, net *network, cfg Config) *node {
	tb.Helper()
	ctx := context.Background()
	if net != nil {
		host := net.hostOf(cfg)
		ctx, cfg.Bind = testhook.WithHost(ctx, host), host.Addr(gossipPort)
	} else if cfg.Bind == anyPort {
		// The others go on dialling a node that has ended, and must not find one of another test there.
		cfg.Bind = testenv.Addr(tb)
	}
	core, logs := observer.New(zapcore.InfoLevel)
	cfg.Log = zap.New(core)
	c, err := New(cfg)
	if err != nil {
		tb.Fatal(err)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	n := &node{Cluster: c, tb: tb, stop: cancel, done: make(chan error, 1), net: net, logs: logs}
	go func() { n.done <- c.Run(ctx) }()
	tb.Cleanup(n.end)
	select {
	case <-c.Started():
	case err := <-n.done:
		n.done <- err
		tb.Fatalf("%s: Run: %v", cfg.Name, err)
	}
	return n
}

// end stops the node gracefully and waits for it.
func (n *node) end() {
	n.endWith(nil)
}

func (n *node) endWith(cause error) {
	n.stop(cause)
	err := <-n.done
	n.done <- err
	if err != nil {
		n.tb.Errorf("%s: Run: %v", n.cfg.Name, err)
	}
	if err := n.consistencyCheck(); err != nil {
		n.tb.Errorf("%s: inconsistent: %v", n.cfg.Name, err)
	}
}

// crash ends the node as kill -9 would: nobody hears a word of it.
func (n *node) crash() { n.endWith(ErrVanish) }

// awaitView waits until the view of n satisfies cond, which returns what is missing.
func (n *node) awaitView(what string, cond func(*View) error) *View {
	n.tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	err := errors.New("no view came")
	for v := range n.Watch(ctx) {
		if err = cond(v); err == nil {
			return v
		}
	}
	n.tb.Fatalf("%s never saw %s: %v; it sees %v", n.cfg.Name, what, err, n.View().Nodes)
	return nil
}

// awaitState waits until n sees the incarnation in the given state.
func (n *node) awaitState(other *node, state State) Node {
	n.tb.Helper()
	var found Node
	n.awaitView(fmt.Sprintf("%s/%s %v", other.cfg.Name, other.cfg.Tag, state), func(v *View) error {
		got, ok := find(v, other.cfg.Name, other.cfg.Tag)
		if !ok {
			return errors.New("not there")
		}
		found = got
		if got.State != state {
			return fmt.Errorf("it is %v", got.State)
		}
		return nil
	})
	return found
}

func find(v *View, name, tag string) (Node, bool) {
	for _, n := range v.Nodes {
		if n.Name == name && n.Tag == tag {
			return n, true
		}
	}
	return Node{}, false
}

// allSee waits until each of the nodes sees all of them up.
func allSee(nodes ...*node) {
	for _, n := range nodes {
		n.tb.Helper()
		for _, other := range nodes {
			n.awaitState(other, Up)
		}
	}
}

// wait fails the test when ch is not closed in time.
func wait(tb testing.TB, what string, ch <-chan struct{}) {
	tb.Helper()
	select {
	case <-ch:
	case <-time.After(patience):
		tb.Fatalf("%s did not happen", what)
	}
}

// eventually waits for a condition that has no channel to wait for.
func eventually(tb testing.TB, what string, cond func() bool) {
	tb.Helper()
	testenv.Until(tb, patience, what, cond)
}
