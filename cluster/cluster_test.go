package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestNodesFindEachOtherAndKnowWhatEachSays(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		net := newNetwork(t)
		a := start(t, net, testConfig("a", "t1"))
		cfg := testConfig("b", "t2")
		cfg.Role, cfg.URL, cfg.Join = RoleBalancer, "", []string{a.Addr()}
		b := start(t, net, cfg)
		cfg = testConfig("c", "t3")
		cfg.Join = []string{a.Addr()}
		c := start(t, net, cfg)
		allSee(a, b, c)

		got, _ := find(b.View(), "c", "t3")
		want := Node{
			Name: "c", Tag: "t3", Role: RoleComet, URL: "http://c.t3.example:8080/cometd",
			Addr: c.Addr(), State: Up, Started: got.Started,
		}
		if got != want {
			t.Errorf("b knows of c: %+v\nwant %+v", got, want)
		}
		if d := time.Since(got.Started); d < 0 || d > time.Minute {
			t.Errorf("c started %v ago", d)
		}
		if got, _ := find(c.View(), "b", "t2"); got.Role != RoleBalancer || got.URL != "" {
			t.Errorf("c knows of b: %+v", got)
		}

		a.SetLoad(42)
		b.awaitView("the load of a", func(v *View) error {
			if n, _ := find(v, "a", "t1"); n.Load != 42 {
				return fmt.Errorf("it is %d", n.Load)
			}
			return nil
		})
		a.SetState(Leaving)
		b.awaitState(a, Leaving)
		a.SetState(Failed) // ignored: a node cannot announce this state
		a.SetState(Up)
		c.awaitState(a, Up)
	})
}

func TestGracefulLeaveEndsAsLeft(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		net := newNetwork(t)
		a := start(t, net, testConfig("a", "t1"))
		cfg := testConfig("b", "t2")
		cfg.Join = []string{a.Addr()}
		b := start(t, net, cfg)
		allSee(a, b)
		b.end()
		a.awaitState(b, Left)
		if n := a.logs.FilterMessage("node left").Len(); n != 1 {
			t.Errorf("%d log lines of a node that left", n)
		}
		if lost := a.View().failedNodeAddrs(); len(lost) != 0 {
			t.Errorf("a looks for %v, which left in order", lost)
		}
	})
}

func TestAllSeeThatANodeLeftInOrder(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		net := newNetwork(t)
		seed := start(t, net, testConfig("seed", "t1"))
		all := []*node{seed}
		for i := range 7 {
			cfg := testConfig(fmt.Sprint("n", i), "t1")
			cfg.Join = []string{seed.Addr()}
			all = append(all, start(t, net, cfg))
		}
		allSee(all...)
		for len(all) > 1 {
			leaver := all[len(all)-1]
			all = all[:len(all)-1]
			leaver.end()
			for _, n := range all {
				n.awaitState(leaver, Left)
			}
		}
	})
}

func TestGoodbyeNeedsNoGossip(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		net := newNetwork(t)
		still := func(name string, join ...string) *node {
			cfg := testConfig(name, "t1")
			cfg.Join, cfg.GossipInterval, cfg.ProbeInterval = join, time.Hour, time.Hour
			cfg.LeaveTimeout = 50 * time.Millisecond
			return start(t, net, cfg)
		}
		a := still("a")
		b := still("b", a.Addr())
		allSee(a, b)
		b.end()
		a.awaitState(b, Leaving)
		if b.logs.FilterMessageSnippet("could not tell all nodes that this one is leaving").Len() != 1 {
			t.Error("b does not say that its departure was not sent")
		}
		c := still("c")
		c.SetState(Leaving)
		c.awaitState(c, Leaving) // no gossip would tell d later
		d := still("d", c.Addr())
		d.awaitState(c, Leaving)
		d.end()
		for _, line := range d.logs.FilterMessageSnippet("could not tell all nodes that this one is leaving").All() {
			if line.Level != zapcore.DebugLevel {
				t.Errorf("d, which leaves with all the others, says %v", line)
			}
		}
	})
}

// noticeTime is how long it may take until all have noticed a failure.
const noticeTime = 3 * time.Second

func TestASilentNodeIsNoticed(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		net := newNetwork(t)
		a := start(t, net, testConfig("a", "t1"))
		var all []*node
		for _, name := range []string{"b", "c"} {
			cfg := testConfig(name, "t1")
			cfg.Join = []string{a.Addr()}
			all = append(all, start(t, net, cfg))
		}
		b, c := all[0], all[1]
		allSee(a, b, c)
		net.put(-1, b.Addr())
		began := time.Now()
		a.awaitState(b, Failed)
		c.awaitState(b, Failed)
		if took := time.Since(began); took > noticeTime {
			t.Errorf("noticed by all after %v", took)
		}
		a.awaitState(c, Up)
	})
}

func TestComesBackUnderItsNameAtANewAddress(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		net := newNetwork(t)
		a := start(t, net, testConfig("a", "t1"))
		cfg := testConfig("b", "old")
		cfg.Join = []string{a.Addr()}
		old := start(t, net, cfg)
		allSee(a, old)
		old.crash()

		// At once: nobody has noticed yet that the old one is dead.
		cfg = testConfig("b", "new")
		cfg.Join = []string{a.Addr()}
		back := start(t, net, cfg)
		if back.Addr() == old.Addr() {
			t.Fatal("the test needs a new address")
		}
		n := a.awaitState(back, Up)
		if n.Addr != back.Addr() {
			t.Errorf("a sees it at %s, it is at %s", n.Addr, back.Addr())
		}
		a.awaitState(old, Failed)
		v := a.awaitNewest("b", "new")
		if len(v.failedNodeAddrs()) != 0 {
			t.Errorf("a looks for %v, though b is back", v.failedNodeAddrs())
		}
	})
}

// awaitNewest waits until the newest incarnation of name has the given tag.
func (n *node) awaitNewest(name, tag string) *View {
	n.tb.Helper()
	return n.awaitView(name+"/"+tag+" as the newest", func(v *View) error {
		newest := Node{}
		for _, node := range v.Nodes {
			if node.Name == name {
				newest = node
			}
		}
		if newest.Tag != tag {
			return fmt.Errorf("it is %q", newest.Tag)
		}
		return nil
	})
}

func TestASeedThatComesBackAloneIsFound(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		net := newNetwork(t)
		seed := start(t, net, testConfig("seed", "old"))
		cfg := testConfig("a", "t1")
		cfg.Join = []string{seed.Addr()}
		a := start(t, net, cfg)
		allSee(seed, a)
		addr := seed.Addr()
		seed.end() // gracefully, so only the join list can lead back to it
		a.awaitState(seed, Left)
		time.Sleep(2 * cfg.DeadGossip) // until the gossip has forgotten it

		cfg = testConfig("seed", "new")
		cfg.Bind = addr
		back := start(t, net, cfg)
		a.awaitState(back, Up)
		back.awaitState(a, Up)
		a.awaitNewest("seed", "new")
	})
}

// A comet ends the sessions that it is to pass on if the gossip shows no other comet for a few seconds.
func TestShortSplitHealsBeforeTheRejoinInterval(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		net := newNetwork(t)
		join := func(name string, seeds ...string) *node {
			cfg := testConfig(name, "t1")
			cfg.Join = seeds
			cfg.RejoinInterval = time.Hour
			return start(t, net, cfg)
		}
		a := join("a")
		b := join("b", a.Addr())
		allSee(a, b)
		net.put(1, b.Addr())
		a.awaitState(b, Failed)
		b.awaitState(a, Failed)
		time.Sleep(time.Second) // until neither has any news left to gossip
		net.put(0, b.Addr())
		allSee(a, b)
	})
}

// A balancer that has not heard that a comet is leaving sends its sessions back there.
func TestStateReachesANodeThatHasMissedItsAnnouncement(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		net := newNetwork(t)
		join := func(name string, seeds ...string) *node {
			cfg := testConfig(name, "t1")
			cfg.Join = seeds
			cfg.LoadInterval = time.Hour
			cfg.ProbeInterval = time.Hour // so that nothing else repairs the loss
			cfg.SyncInterval = 1000 * time.Hour
			return start(t, net, cfg)
		}
		a := join("a")
		b := join("b", a.Addr())
		allSee(a, b)
		net.put(1, b.Addr())
		a.SetState(Leaving)
		time.Sleep(950 * time.Millisecond)
		net.put(0, b.Addr())
		b.awaitState(a, Leaving)
	})
}

func TestHalvesOfASplitFindEachOther(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		net := newNetwork(t)
		seed := start(t, net, testConfig("seed", "t1"))
		var all []*node
		for _, name := range []string{"a", "b", "c", "d"} {
			cfg := testConfig(name, "t1")
			cfg.Join = []string{seed.Addr()}
			all = append(all, start(t, net, cfg))
		}
		a, b, c, d := all[0], all[1], all[2], all[3]
		allSee(all...)
		// The seed goes for good, so no join list can bring the halves together.
		seed.end()
		for _, n := range all {
			n.awaitState(seed, Left)
		}
		net.put(1, c.Addr(), d.Addr())
		for _, n := range []*node{a, b} {
			n.awaitState(c, Failed)
			n.awaitState(d, Failed)
		}
		for _, n := range []*node{c, d} {
			n.awaitState(a, Failed)
			n.awaitState(b, Failed)
		}
		time.Sleep(2 * a.cfg.DeadGossip) // until the gossip has forgotten the other half
		net.put(0, c.Addr(), d.Addr())
		allSee(all...)
	})
}

func TestTwoLiveNodesOfOneNameAreLoggedOnce(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		net := newNetwork(t)
		a := start(t, net, testConfig("a", "t1"))
		var twins []*node
		for _, tag := range []string{"one", "two"} {
			cfg := testConfig("twin", tag)
			cfg.Join = []string{a.Addr()}
			twins = append(twins, start(t, net, cfg))
		}
		const text = "two live nodes have the same name; give each its own"
		eventually(t, "the log line", func() bool { return a.logs.FilterMessage(text).Len() > 0 })
		// Both are really there, so both are shown.
		a.awaitState(twins[0], Up)
		a.awaitState(twins[1], Up)
		twins[0].SetLoad(7)
		a.awaitView("an update after the line", func(v *View) error {
			if n, _ := find(v, "twin", "one"); n.Load != 7 {
				return errors.New("not yet")
			}
			return nil
		})
		if n := a.logs.FilterMessage(text).Len(); n != 1 {
			t.Errorf("logged %d times", n)
		}
	})
}

func TestSynced(t *testing.T) {
	t.Parallel()
	run := func(name string, test func(t *testing.T, net *network, deadAddr string)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testenv.Run(t, func(t *testing.T) {
				net := newNetwork(t)
				test(t, net, net.hostOf(testConfig("dead", "t1")).Addr(gossipPort))
			})
		})
	}
	run("nobody to join", func(t *testing.T, net *network, _ string) {
		cfg := testConfig("a", "t1")
		cfg.SyncedTimeout = time.Hour
		wait(t, "Synced", start(t, net, cfg).Synced())
	})
	run("only itself to join", func(t *testing.T, net *network, deadAddr string) {
		cfg := testConfig("a", "t1")
		cfg.Bind, cfg.Join, cfg.SyncedTimeout = deadAddr, []string{deadAddr}, time.Hour
		wait(t, "Synced", start(t, net, cfg).Synced())
	})
	run("with the view of the first one reached", func(t *testing.T, net *network, deadAddr string) {
		a := start(t, net, testConfig("a", "t1"))
		cfg := testConfig("b", "t1")
		cfg.Join = []string{a.Addr()}
		b := start(t, net, cfg)
		allSee(a, b)
		cfg = testConfig("c", "t1")
		cfg.Join, cfg.SyncedTimeout = []string{deadAddr, a.Addr()}, time.Hour
		c := start(t, net, cfg)
		wait(t, "Synced", c.Synced())
		for _, name := range []string{"a", "b", "c"} {
			if _, ok := find(c.View(), name, "t1"); !ok {
				t.Errorf("synced without %s: %v", name, c.View().Nodes)
			}
		}
	})
	run("not before the bound when seeds are dead", func(t *testing.T, net *network, deadAddr string) {
		cfg := testConfig("a", "t1")
		cfg.Join = []string{deadAddr}
		began := time.Now()
		a := start(t, net, cfg)
		wait(t, "Synced", a.Synced())
		if took := time.Since(began); took != cfg.SyncedTimeout {
			t.Errorf("synced after %v with nobody reached", took)
		}
		eventually(t, "the count of a failed join", func() bool { return a.counters.joinFailures.Load() > 0 })
	})
}

// The bubble finds any goroutine that is left.
func TestRunLeavesNothingBehind(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		net := newNetwork(t)
		a := start(t, net, testConfig("a", "t1"))
		cfg := testConfig("b", "t1")
		cfg.Join = []string{a.Addr()}
		b := start(t, net, cfg)
		allSee(a, b)
		watched := a.Watch(context.Background())
		b.crash() // a is in the middle of finding out
		a.end()
		ended := make(chan struct{})
		go func() {
			for range watched { // closed by the end of Run
			}
			close(ended)
		}()
		wait(t, "the end of the watched channel", ended)
		if v, ok := <-a.Watch(context.Background()); !ok || v != a.View() {
			t.Error("Watch after the end has no last view")
		}
		if err := a.Run(context.Background()); !errors.Is(err, errRanBefore) {
			t.Errorf("second Run: %v", err)
		}
	})
}

func TestATakenPortIsAnError(t *testing.T) {
	t.Parallel()
	a := start(t, nil, testConfig("a", "t1"))
	cfg := testConfig("b", "t1")
	cfg.Bind = a.Addr()
	b, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	err = b.Run(context.Background())
	if err == nil || !strings.Contains(err.Error(), a.Addr()) {
		t.Fatalf("Run: %v", err)
	}
	select {
	case <-b.Started():
		t.Error("Started although nothing was bound")
	default:
	}
	if b.Addr() != "" {
		t.Errorf("Addr %q", b.Addr())
	}
}

// This one has real sockets, and the system's resolver.
func TestAdvertise(t *testing.T) {
	t.Parallel()
	cfg := testConfig("a", "t1")
	cfg.Bind, cfg.Advertise = "0.0.0.0:0", "localhost:0"
	a := start(t, nil, cfg)
	host, port, err := splitAddr(a.Addr(), 1)
	if err != nil || host != "127.0.0.1" {
		t.Fatalf("advertised %q: %v", a.Addr(), err)
	}
	cfg = testConfig("b", "t1")
	cfg.Join = []string{fmt.Sprintf("localhost:%d", port)}
	b := start(t, nil, cfg)
	allSee(a, b)
	if addrs := b.View().liveAddrs(); !addrs[a.Addr()] {
		t.Errorf("b knows %v", addrs)
	}
	if nodes := slices.Clone(b.View().Nodes); len(nodes) != 2 {
		t.Errorf("b sees %v", nodes)
	}
}

func TestJoiningNodeGetsTheGoodbye(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		net := newNetwork(t)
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

func TestNodeThatJoinsDuringADepartureGetsTheGoodbye(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		net := newNetwork(t)
		join := func(name string, seeds ...string) *node {
			cfg := testConfig(name, "t1")
			cfg.Role = RoleComet
			cfg.MoveKey = "key"
			cfg.Join = seeds
			return start(t, net, cfg)
		}
		a := join("a")
		b := join("b", a.Addr())
		allSee(a, b)
		a.stop(nil)
		b.awaitState(a, Leaving)
		time.Sleep(5 * time.Millisecond) // The first goodbyes have been sent, and the departure takes several rounds of gossip.
		join("c", a.Addr()).awaitState(a, Left)
	})
}

func TestOpenStreamDoesNotBlockTheGoodbye(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		net := newNetwork(t)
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
