package cluster

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
)

func TestJoiningNodeGetsTheGoodbye(t *testing.T) {
	bubble(t, func(t *testing.T, net *network) {
		cfg := testConfig("a", "t1")
		cfg.StreamTimeout, cfg.LeaveTimeout = time.Hour, time.Hour
		a := start(t, net, cfg)
		cfg = testConfig("b", "t1")
		cfg.Join = []string{a.Addr()}
		b := start(t, net, cfg)
		allSee(a, b)

		cfg = testConfig("c", "t1")
		cfg.Join, cfg.StreamTimeout = []string{a.Addr()}, patience
		line := net.hostOf(a.cfg).With(net.hostOf(cfg))
		line.Freeze() // a accepts the connection, and hears nothing on it
		c := start(t, net, cfg)
		time.Sleep(time.Second)

		a.stop(nil)
		b.awaitState(a, Leaving)
		select {
		case err := <-a.done:
			a.done <- err
			t.Error("a was gone before it knew who was joining")
		case <-time.After(time.Second): // several times what the departure takes
		}
		line.Heal()
		c.awaitState(a, Left)
		b.awaitState(a, Left)
	})
}

func TestOpenStreamDoesNotBlockTheGoodbye(t *testing.T) {
	bubble(t, func(t *testing.T, net *network) {
		cfg := testConfig("a", "t1")
		cfg.StreamTimeout = time.Hour
		a := start(t, net, cfg)
		cfg = testConfig("b", "t1")
		cfg.Join = []string{a.Addr()}
		b := start(t, net, cfg)
		allSee(a, b)
		defer net.dial(t, a.Addr()).Close()
		synctest.Wait()
		began := time.Now()
		a.end()
		if took := time.Since(began); took > a.cfg.LeaveTimeout {
			t.Errorf("the goodbye took %v", took)
		}
		b.awaitState(a, Left)
	})
}

func TestFlushIsAfterTheEventsBefore(t *testing.T) {
	t.Parallel()
	k := &updater{
		inbox: newInbox(), hub: newViewHub(&View{}), logs: &gossipLog{log: zap.NewNop(), counters: &counters{}},
		table: newTable(1), flushes: make(chan chan struct{}),
	}
	ctx, cancel := context.WithCancel(t.Context())
	var work sync.WaitGroup
	work.Go(func() { k.run(ctx) })
	defer work.Wait()
	defer cancel()
	for i := range 500 {
		n := tableNode(fmt.Sprint("n", i), "1", 1)
		k.inbox.put(eventFor(n, false))
		k.flush()
		if _, ok := find(k.hub.currentView(), n.Name, n.Tag); !ok {
			t.Fatalf("after flush %d the view has not what was put before", i)
		}
	}
}
