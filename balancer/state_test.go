package balancer

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// newIdleBalancer returns a balancer that learns sessions and has a gossip. Neither runs.
func newIdleBalancer(tb testing.TB) *Balancer {
	tb.Helper()
	node := cluster.DefaultConfig()
	node.Name, node.Tag, node.Role, node.Bind = "idle", "idle", cluster.RoleBalancer, "127.0.0.1:0"
	members, err := cluster.New(node)
	if err != nil {
		tb.Fatal(err)
	}
	cfg := DefaultConfig()
	cfg.Routing.LearnSessions = 5000
	b, err := New(cfg, members)
	if err != nil {
		tb.Fatal(err)
	}
	return b
}

func TestSuccessorGetsTheStateAndWhatIsAdded(t *testing.T) {
	t.Parallel()
	old, next, tag := newIdleBalancer(t), newIdleBalancer(t), sticky.NameTag("a")
	for i := range 2500 {
		old.stickTable.Learn(strconv.Itoa(i), tag)
	}
	order := func(kind fleet.DrainMode, at fleet.Stamp) {
		if err := old.fleet.MergeOrders(fleet.DrainOrders{Clock: at, Comets: map[string]fleet.DrainOrder{"a": {Kind: kind, At: at}}}); err != nil {
			t.Error(err)
		}
	}
	order(fleet.KeepClients, 1)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	r, w := io.Pipe()
	go func() { w.CloseWithError(old.WriteState(ctx, w)) }()
	err := next.ReadState(r, func() {
		if n, o := next.stickTable.Len(), next.fleet.Orders().Comets["a"]; n != 2500 || o.Kind != fleet.KeepClients {
			t.Errorf("caught up with %d sessions and the order %v", n, o)
		}
		old.stickTable.Learn("late", tag)
		order(fleet.MoveClients, 2)
		stop()
	})
	got, _ := next.stickTable.Find("late")
	if o := next.fleet.Orders().Comets["a"]; err != nil || got != tag || o.Kind != fleet.MoveClients {
		t.Errorf("%v; the late session is at %q, the order is %v", err, got, o)
	}
}

func FuzzStateOfAnotherBalancer(f *testing.F) {
	f.Add([]byte(`{"orders":{"clock":2,"comets":{"a":{"kind":2,"at":2}}}}`))
	f.Add([]byte(`{"sessions":[{"id":"x","comet":"12345678"},null]}` + "\nnull"))
	b := newIdleBalancer(f)
	f.Fuzz(func(t *testing.T, text []byte) {
		_ = b.ReadState(bytes.NewReader(text), func() {})
		if len(b.fleet.Orders().Comets) > 2*fleet.MaxOrders {
			t.Error("the state has outgrown its limits")
		}
	})
}

// keepDrains runs KeepDrains until the test ends, and returns after the first write.
func keepDrains(t *testing.T, b *Balancer, path string) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { b.KeepDrains(ctx, path) })
	t.Cleanup(func() { cancel(); running.Wait() })
	synctest.Wait()
}

// restartedFrom returns a balancer that has loaded a state file.
func restartedFrom(t *testing.T, path string) *Balancer {
	b := newIdleBalancer(t)
	b.LoadState(path)
	return b
}

func observeWarnings(b *Balancer) *observer.ObservedLogs {
	core, logs := observer.New(zap.WarnLevel)
	b.log = zap.New(core)
	return logs
}

// orderAtPeer has a balancer receive another balancer's order about the server "a".
func orderAtPeer(t *testing.T, b *Balancer, kind fleet.DrainMode, at fleet.Stamp) {
	t.Helper()
	if err := b.fleet.MergeOrders(fleet.DrainOrders{Clock: at, Comets: map[string]fleet.DrainOrder{"a": {Kind: kind, At: at}}}); err != nil {
		t.Fatal(err)
	}
}

func mustHaveOrder(t *testing.T, when string, b *Balancer, want fleet.DrainMode) {
	t.Helper()
	if got, exists := b.fleet.Orders().Comets["a"]; !exists || got.Kind != want {
		t.Errorf("%s: got the order %+v, want one of the kind %d", when, got, want)
	}
}

func TestDrainIsSavedBeforeItIsConfirmed(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "state")
		b := runBalancer(t, quickConfig(), gossipOf(newFakeComet(t, "a", answerOK), newFakeComet(t, "b", answerOK)))
		keepDrains(t, b.Balancer, path)
		if err := b.DrainKeepingClients("a", false); err != nil {
			t.Fatal(err)
		}
		mustHaveOrder(t, "after a drain and a crash", restartedFrom(t, path), fleet.KeepClients)
		if err := b.Undrain("a"); err != nil {
			t.Fatal(err)
		}
		mustHaveOrder(t, "after an undrain and a crash", restartedFrom(t, path), fleet.NoDrain)
	})
}

func TestOrderThatCannotBeSavedAppliesButFails(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "missing", "state")
		b := runBalancer(t, quickConfig(), gossipOf(newFakeComet(t, "a", answerOK), newFakeComet(t, "b", answerOK)))
		keepDrains(t, b.Balancer, path)
		if err := b.Drain("a", false); !errors.Is(err, ErrNotSaved) {
			t.Errorf("drain: got the error %v, want %v", err, ErrNotSaved)
		}
		mustHaveOrder(t, "after the drain", b.Balancer, fleet.MoveClients)
		if err := b.Undrain("a"); !errors.Is(err, ErrNotSaved) {
			t.Errorf("undrain: got the error %v, want %v", err, ErrNotSaved)
		}
		mustHaveOrder(t, "after the undrain", b.Balancer, fleet.NoDrain)
		if err := errors.Join(os.Mkdir(filepath.Dir(path), 0o700), b.Drain("a", false)); err != nil {
			t.Errorf("after the repair: got the error %v, want none", err)
		}
	})
}

func TestSavedOrderYieldsOnlyToALaterOne(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		path, b := filepath.Join(t.TempDir(), "state"), newIdleBalancer(t)
		keepDrains(t, b, path)
		orderAtPeer(t, b, fleet.MoveClients, 2)
		time.Sleep(2 * saveInterval)
		next := restartedFrom(t, path)
		orderAtPeer(t, next, fleet.NoDrain, 1)
		mustHaveOrder(t, "after an earlier undrain", next, fleet.MoveClients)
		orderAtPeer(t, next, fleet.NoDrain, 3)
		mustHaveOrder(t, "after a later undrain", next, fleet.NoDrain)
	})
}

func TestLearntSessionsOutlastAStopButNoLaterCrash(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		path, b, tag := filepath.Join(t.TempDir(), "state"), newIdleBalancer(t), sticky.NameTag("a")
		b.stickTable.Learn("session", tag)
		b.SaveState(path)
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("got %v and the error %v, want a file that only its owner can read", info, err)
		}
		next := restartedFrom(t, path)
		if got, _ := next.stickTable.Find("session"); got != tag {
			t.Errorf("after a stop, the session is at %q, want %q", got, tag)
		}
		keepDrains(t, next, path)
		if got := restartedFrom(t, path).stickTable.Len(); got != 0 {
			t.Errorf("got %d sessions after a crash, want none", got)
		}
	})
}

// A predecessor that is stopped during a handover saves its state while its successor is already serving.
func TestStateFileIsWrittenAgainWhenThePredecessorHasEnded(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		path, next := filepath.Join(t.TempDir(), "state"), newIdleBalancer(t)
		orderAtPeer(t, next, fleet.MoveClients, 1)
		keepDrains(t, next, path)
		newIdleBalancer(t).SaveState(path)
		if err := next.ReadState(strings.NewReader(""), func() {}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * saveInterval)
		mustHaveOrder(t, "after a crash", restartedFrom(t, path), fleet.MoveClients)
	})
}

func TestFailedWriteOfTheStateIsLoggedOnceAndRepeated(t *testing.T) {
	testenv.NeedVirtualTime(t)
	testenv.Run(t, func(t *testing.T) {
		path, b := filepath.Join(t.TempDir(), "missing", "state"), newIdleBalancer(t)
		logs := observeWarnings(b)
		orderAtPeer(t, b, fleet.MoveClients, 1)
		keepDrains(t, b, path)
		time.Sleep(5 * saveInterval)
		if got := texts(logs); strings.Count(got, "cannot write the state file") != 1 {
			t.Errorf("got the log %q, want one warning", got)
		}
		if err := os.Mkdir(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * saveInterval)
		mustHaveOrder(t, "after the repair", restartedFrom(t, path), fleet.MoveClients)
	})
}

func TestUnreadableStateFileIsReported(t *testing.T) {
	t.Parallel()
	const orders = `{"orders":{"clock":2,"comets":{"a":{"kind":2,"at":2}}}}` + "\n"
	for text, want := range map[string]string{
		"":                                   "unexpected end",
		"\x00\x00":                           "invalid character",
		orders:                               "version 0",
		`{"version":2}` + "\n" + orders:      "version 2",
		`{"version":1}` + "\n":               "truncated",
		`{"version":1}` + "\n" + orders[:20]: "unexpected end",
	} {
		path, b := filepath.Join(t.TempDir(), "state"), newIdleBalancer(t)
		logs := observeWarnings(b)
		b.LoadState(path) // A missing file is no error.
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		b.LoadState(path)
		if got, drains := texts(logs), b.AbsentDrains(); logs.Len() != 1 || !strings.Contains(got, want) || len(drains) > 0 {
			t.Errorf("%q: got the log %q and the drains %q, want one warning with %q and no drain", text, got, drains, want)
		}
	}
}

func TestStateFileOfVersion1Opens(t *testing.T) {
	t.Parallel()
	b := restartedFrom(t, "testdata/state-1.jsonl")
	got := map[string]fleet.DrainMode{}
	for name, order := range b.fleet.Orders().Comets {
		got[name] = order.Kind
	}
	want := map[string]fleet.DrainMode{
		"http://127.0.0.1:18081": fleet.MoveClients, "http://127.0.0.1:18082": fleet.KeepClients, "http://127.0.0.1:18083": fleet.NoDrain,
	}
	if !maps.Equal(got, want) {
		t.Errorf("got the orders %v, want %v", got, want)
	}
	if got, _ := b.stickTable.Find("session1"); got != sticky.NameTag("http://127.0.0.1:18083") {
		t.Errorf("got the session at %q, want it at the third server", got)
	}
}
