package engine

import (
	"context"
	"crypto/tls"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/internal/test/storetest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestMain(m *testing.M) { testenv.Main(m) }

// start runs an engine until the test ends or stop is called, or returns why it does not start.
func start(t *testing.T, cfg Config) (e *Engine, stop func(), err error) {
	if e, err = New(cfg); err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	var running sync.WaitGroup
	running.Go(func() { ended <- e.Run(ctx) })
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	select {
	case <-e.Ready():
	case err = <-ended:
	}
	return e, stop, err
}

func mustStart(t *testing.T, cfg Config) (*Engine, func()) {
	t.Helper()
	e, stop, err := start(t, cfg)
	if err != nil {
		t.Fatal(err)
	}
	return e, stop
}

func refused(t *testing.T, cfg Config, want string) {
	t.Helper()
	if _, _, err := start(t, cfg); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%+v: %v, want %q", cfg, err, want)
	}
}

func three(t *testing.T) []string {
	return []string{"a=" + testenv.Addr(t), "b=" + testenv.Addr(t), "c=" + testenv.Addr(t)}
}

func node(t *testing.T, name string, nodes []string, secrets ...string) Config {
	return Config{Dir: t.TempDir(), Listen: testenv.Addr(t), Name: name, Nodes: nodes, Secrets: secrets}
}

func TestEmbeddedSyncsAndHasNoPort(t *testing.T) {
	t.Parallel()
	e, _ := mustStart(t, Config{Dir: t.TempDir()})
	s := e.serving.Load()
	if s.Addr() != nil || s.ClusterAddr() != nil || s.MonitorAddr() != nil || !s.JetStreamConfig().SyncAlways {
		t.Errorf("%v, %v, %v, %+v", s.Addr(), s.ClusterAddr(), s.MonitorAddr(), s.JetStreamConfig())
	}
}

func TestDirectoryHasOneOwner(t *testing.T) {
	t.Parallel()
	single, member := Config{Dir: t.TempDir()}, node(t, "a", three(t), "s")
	_, stop := mustStart(t, single)
	refused(t, single, "in use by another process")
	stop()
	_, stop = mustStart(t, Config{Dir: single.Dir, Listen: testenv.Addr(t), Secrets: []string{"s"}})
	stop()

	_, stop = mustStart(t, member)
	stop()
	other := member
	other.Name = "b"
	refused(t, other, `belongs to "node a of a, b, c"`)
	refused(t, Config{Dir: member.Dir}, "start it as before")
	other.Dir = single.Dir
	refused(t, other, `belongs to "a store of one node"`)
	member.Nodes = three(t) // new addresses
	mustStart(t, member)
}

func TestDamagedStreamIsNotTakenForNone(t *testing.T) {
	t.Parallel()
	cfg := Config{Dir: t.TempDir()}
	e, stop := mustStart(t, cfg)
	conn, err := nats.Connect("", nats.InProcessServer(e))
	if err != nil {
		t.Fatal(err)
	}
	api, _ := jetstream.New(conn, jetstream.WithDefaultTimeout(storetest.Patience))
	_, err = api.CreateStream(t.Context(), jetstream.StreamConfig{Name: "s"})
	conn.Close()
	stop()
	if err = errors.Join(err, os.WriteFile(filepath.Join(cfg.Dir, "jetstream/$G/streams/s/meta.inf"), []byte("{damaged"), 0o600)); err != nil {
		t.Fatal(err)
	}
	refused(t, cfg, "could not be recovered")
}

func TestMistakes(t *testing.T) {
	t.Parallel()
	nodes := three(t)
	refused(t, Config{}, "a directory is needed")
	refused(t, node(t, "a", nil), "needs the cluster's secret")
	refused(t, node(t, "a", nodes[:2], "s"), "list all three, or none")
	refused(t, node(t, "d", nodes, "s"), "none of the nodes")
	refused(t, node(t, "a", []string{nodes[0], nodes[1], nodes[1]}, "s"), "repeats")
	refused(t, node(t, "a", []string{nodes[0], nodes[1], "c:6222"}, "s"), "NAME=HOST:PORT")
	cfg := node(t, "a", nodes, "s")
	cfg.Listen = nodes[0][2:]
	refused(t, cfg, "different ports")
	cfg.Listen = testenv.Listen(t).Addr().String()
	refused(t, cfg, "address already in use")
	refused(t, node(t, "a", []string{"a=" + cfg.Listen, nodes[1], nodes[2]}, "s"), "address already in use")
}

func TestStrangersAreRefused(t *testing.T) {
	t.Parallel()
	cfg := node(t, "", nil, "new", "old")
	mustStart(t, cfg)
	ctx, cancel := context.WithTimeout(t.Context(), storetest.Patience)
	defer cancel()
	for _, secret := range cfg.Secrets {
		if err := Check(ctx, cfg.Listen, []string{secret}); err != nil {
			t.Errorf("%s: %v", secret, err)
		}
	}
	if err := Check(ctx, cfg.Listen, []string{"other"}); err == nil || !strings.Contains(err.Error(), "HALLEY_OORT_SECRET") {
		t.Errorf("another secret: %v", err)
	}
	if conn, err := nats.Connect("nats://new@"+cfg.Listen, nats.Secure(&tls.Config{InsecureSkipVerify: true})); err == nil {
		conn.Close()
		t.Error("an ordinary client was let in")
	}
}

func TestNodesNeedACommonSecret(t *testing.T) {
	t.Parallel()
	nodes := three(t)
	core, logs := observer.New(zap.WarnLevel)
	cfg := node(t, "c", nodes, "other")
	cfg.Log = zap.New(core)
	a, _ := mustStart(t, node(t, "a", nodes, "old"))
	mustStart(t, node(t, "b", nodes, "new", "old"))
	c, _ := mustStart(t, cfg)
	testenv.Until(t, storetest.Patience, "a and b to meet", func() bool { return a.serving.Load().NumRemotes() > 0 })
	logged := func(text string) bool {
		return logs.Filter(func(e observer.LoggedEntry) bool { return strings.Contains(e.ContextMap()["text"].(string), text) }).Len() > 0
	}
	testenv.Until(t, storetest.Patience, "c to refuse", func() bool { return logged("does not know the cluster's secret") })
	if logged("PRODUCTION") {
		t.Error("the log says that nodes are not verified")
	}
	if n := c.serving.Load().NumRemotes(); n != 0 {
		t.Errorf("the stranger has met %d nodes", n)
	}
	ctx, cancel := context.WithTimeout(t.Context(), storetest.Patience)
	defer cancel()
	if err := Check(ctx, cfg.Listen, cfg.Secrets); err == nil {
		t.Error("a node that is alone passes its check")
	}
}
