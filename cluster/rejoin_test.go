package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/internal/test/dnstest"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// fakeRejoiner is a rejoiner with fake lookups and dials.
type fakeRejoiner struct {
	*rejoiner
	mu     sync.Mutex
	names  map[string][]string // guarded by mu
	up     map[string]bool     // guarded by mu
	seen   *View               // guarded by mu
	dials  map[string]int      // guarded by mu
	synced int                 // guarded by mu
}

func newFakeRejoiner(join ...string) *fakeRejoiner {
	cfg := testConfig("a", "1")
	cfg.Join, cfg.RejoinInterval = join, 4*time.Second
	s := &fakeRejoiner{
		names: map[string][]string{}, up: map[string]bool{}, dials: map[string]int{}, seen: &View{},
	}
	s.rejoiner = &rejoiner{
		cfg: &cfg, bound: netip.MustParseAddrPort("10.0.0.1:7946"), advertised: "10.0.0.1:7946",
		logs: newGossipLog(zap.NewNop(), &counters{}),
	}
	s.view = func() *View {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.seen
	}
	s.rejoiner.synced = func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.synced++
	}
	s.lookup = func(_ context.Context, host string) (ips []netip.Addr, err error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, ip := range s.names[host] {
			ips = append(ips, netip.MustParseAddr(ip))
		}
		if ips == nil {
			err = errors.New("no such host")
		}
		return ips, err
	}
	s.dial = func(addr string) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.dials[addr]++
		if !s.up[addr] {
			return errors.New("refused")
		}
		return nil
	}
	return s
}

func (s *fakeRejoiner) set(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// dialled returns the addresses dialled since the last call.
func (s *fakeRejoiner) dialled() map[string]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	d := s.dials
	s.dials = map[string]int{}
	return d
}

func TestRejoinerNeverGivesUpAndResolvesAnew(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		s := newFakeRejoiner("seed.example:7946", "10.0.0.9:1000", "10.0.0.1:7946")
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { s.run(ctx); close(done) }()
		time.Sleep(time.Second)
		d := s.dialled()
		if d["10.0.0.9:1000"] < 3 {
			t.Errorf("a node that knows nobody is not quick: %v", d)
		}
		if d["10.0.0.1:7946"] != 0 || s.synced != 0 {
			t.Errorf("dialled itself, or synced with nobody reached: %v", d)
		}
		time.Sleep(24 * time.Hour)
		if d := s.dialled()["10.0.0.9:1000"]; d < 20_000 || d > 23_000 {
			t.Errorf("dialled %d times in a day", d)
		}
		s.set(func() { s.names["seed.example"] = []string{"10.0.0.7", "::ffff:10.0.0.8", "10.0.0.1"} })
		time.Sleep(time.Minute)
		d = s.dialled()
		if d["10.0.0.7:7946"] == 0 || d["10.0.0.8:7946"] == 0 || d["10.0.0.1:7946"] != 0 {
			t.Errorf("after the name was there: %v", d)
		}
		s.set(func() { s.names["seed.example"] = []string{"10.0.0.6"}; s.up["10.0.0.6:7946"] = true })
		time.Sleep(10 * time.Second)
		s.dialled()
		s.set(func() {
			if s.synced == 0 {
				t.Error("not synced though one was reached")
			}
		})
		cancel()
		<-done
	})
}

func TestRejoinerDialsWhoIsMissingOnly(t *testing.T) {
	s := newFakeRejoiner("10.0.0.2:1", "10.0.0.3:1")
	s.nonMembers = map[string]time.Time{}
	live, lost := tableNode("b", "1", 1), tableNode("c", "1", 2)
	live.Addr, lost.Addr, lost.State = "10.0.0.2:1", "10.0.0.4:1", Failed
	s.seen = newView([]Node{live, lost})
	s.dialMissing(context.Background())
	if d := s.dialled(); len(d) != 2 || d["10.0.0.3:1"] != 1 || d["10.0.0.4:1"] != 1 {
		t.Errorf("dialled %v", d)
	}
}

// A node that is alone logs every failed dial. Otherwise a missing node is logged once for each absence.
func TestRejoinerLogsAMissingNodeOnce(t *testing.T) {
	s := newFakeRejoiner("10.0.0.3:1")
	s.nonMembers = map[string]time.Time{}
	core, seen := observer.New(zapcore.InfoLevel)
	s.logs.log = zap.New(core)
	told := func() (texts []string) {
		for _, e := range seen.TakeAll() {
			text, _, _ := strings.Cut(e.Message, ":")
			texts = append(texts, e.Level.String()+" "+text)
		}
		return texts
	}
	self, there, gone := tableNode("a", "1", 1), tableNode("b", "1", 1), tableNode("c", "1", 2)
	self.Addr, there.Addr, gone.Addr, gone.State = s.advertised, "10.0.0.2:1", "10.0.0.3:1", Failed
	round := func(nodes ...Node) []string {
		s.set(func() { s.seen = newView(nodes) })
		s.dialMissing(context.Background())
		return told()
	}
	const alone, away = "warn could not join yet, trying again", "info a missing node does not answer; still trying"
	back := gone
	back.State = Up
	for i, step := range []struct {
		nodes []Node
		want  []string
	}{
		{[]Node{self}, []string{alone}},
		{[]Node{self, there, gone}, []string{away}},
		{[]Node{self, there, gone}, nil},
		{[]Node{self, there, back}, nil},
		{[]Node{self, there, gone}, []string{away}},
		{[]Node{self}, []string{alone}},
	} {
		if got := round(step.nodes...); !slices.Equal(got, step.want) {
			t.Errorf("round %d tells %q, want %q", i, got, step.want)
		}
	}
}

func TestRejoinerLeavesStrangersAloneForAWhile(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		// A seed behind address translation: it answers, and is a member elsewhere.
		s := newFakeRejoiner("192.0.2.1:1")
		s.nonMembers = map[string]time.Time{}
		s.up["192.0.2.1:1"] = true
		seed := tableNode("seed", "1", 1)
		s.seen = newView([]Node{seed})
		for range 10 {
			s.dialMissing(t.Context())
		}
		if d := s.dialled(); d["192.0.2.1:1"] != 1 {
			t.Errorf("dialled %v in ten rounds", d)
		}
		time.Sleep(s.cfg.SyncInterval + time.Second)
		s.dialMissing(t.Context())
		if d := s.dialled(); d["192.0.2.1:1"] != 1 {
			t.Errorf("dialled %v after the pause", d)
		}
		seed.State = Failed
		s.seen = newView([]Node{seed})
		s.dialMissing(t.Context())
		if d := s.dialled(); d["192.0.2.1:1"] != 1 {
			t.Errorf("dialled %v when a member was lost", d)
		}
	})
}

func TestTargetsAreBoundedAndEachHasItsTurn(t *testing.T) {
	t.Parallel()
	var seeds, lost []string
	for i := range 100 {
		seeds = append(seeds, netip.AddrPortFrom(netip.MustParseAddr("10.1.0.1"), uint16(1000+i)).String())
		lost = append(lost, netip.AddrPortFrom(netip.MustParseAddr("10.2.0.1"), uint16(1000+i)).String())
	}
	seen := map[string]bool{}
	for range 1000 {
		got := chooseTargets(seeds, lost, map[string]bool{seeds[0]: true})
		if len(got) != 2*maxTargets || !slices.Contains(seeds, got[0]) || slices.Contains(got, seeds[0]) {
			t.Fatalf("chose %v", got)
		}
		for _, addr := range got {
			seen[addr] = true
		}
	}
	if len(seen) != 199 {
		t.Errorf("only %d of 199 had their turn", len(seen))
	}
	if got := chooseTargets([]string{"a", "a"}, []string{"a", "b"}, nil); !slices.Equal(got, []string{"a", "b"}) {
		t.Errorf("chose %v", got)
	}
}

// A new incarnation finds the live nodes that the previous one knew, without a join list.
func TestFormerNodesAreFound(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		net := newNetwork(t)
		b := start(t, net, testConfig("b", "1"))
		old := testConfig("a", "1")
		old.Join = []string{b.Addr()}
		a := start(t, net, old)
		allSee(a, b)
		a.crash()
		next := testConfig("a", "2")
		next.Former = a.View()
		allSee(start(t, net, next), b)
	})
}

// The former nodes are in the view even before Run, so an early caller does not miss them.
func TestFormerNodesAreKnownAtOnce(t *testing.T) {
	cfg := testConfig("a", "2")
	cfg.Former = &View{Nodes: []Node{{Name: "b", Tag: "1", Role: RoleComet, Addr: "10.0.0.2:1", State: Up}}}
	c, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if nodes := c.View().Nodes; len(nodes) != 1 || nodes[0].Name != "b" || nodes[0].State != Failed {
		t.Errorf("it knows %v", nodes)
	}
}

func TestFailedQueryKeepsTheKnownSeeds(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		server, resolver := dnstest.InMemory(t, "seed.example. 0 A 127.0.0.2")
		s := newFakeRejoiner("seed.example:7946")
		s.lookup = joinLookup(resolver)
		mustDial := func(when string, want ...string) {
			t.Helper()
			s.dialMissing(t.Context())
			if got := slices.Sorted(maps.Keys(s.dialled())); !slices.Equal(got, want) {
				t.Fatalf("%s: dialled %v, want %v", when, got, want)
			}
		}
		server.Fail("AAAA", 0)
		mustDial("with a query that has always failed", "127.0.0.2:7946")
		server.Recover()
		mustDial("without a failure", "127.0.0.2:7946")
		server.SetZone(t, "seed.example. 0 A 127.0.0.9")
		server.Fail("AAAA", 0)
		mustDial("with a query that fails again", "127.0.0.2:7946")
		server.Recover()
		mustDial("after the failure", "127.0.0.9:7946")
		server.SetZone(t)
		mustDial("without the name")
	})
}

// startRedialler returns the fake whose dials a redialler uses, and a function that shows it members in these states.
func startRedialler(t *testing.T) (fake *fakeRejoiner, show func(states ...State)) {
	fake = newFakeRejoiner()
	views := make(chan *View)
	r := &redialler{view: fake.view, dial: func(addr string) error { return fake.dial(addr) }, counters: new(counters)}
	var running sync.WaitGroup
	running.Go(func() { r.run(t.Context(), views) })
	t.Cleanup(func() { close(views); running.Wait() })
	return fake, func(states ...State) {
		var nodes []Node
		for i, state := range states {
			n := tableNode(fmt.Sprint("n", i), "1", 1)
			n.Addr = n.Name
			n.State = state
			nodes = append(nodes, n)
		}
		fake.set(func() { fake.seen = newView(nodes) })
		views <- fake.view()
	}
}

func TestLostMemberIsRedialledOftenAndBriefly(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		fake, show := startRedialler(t)
		refuse := fake.dial
		fake.dial = func(addr string) error {
			if addr == "n0" {
				<-t.Context().Done()
			}
			return refuse(addr)
		}
		show(Up, Up, Up, Up, Failed)
		show(Failed, Failed, Failed, Left, Failed)
		show(Failed, Failed, Up, Left, Failed)
		for i := range 7 {
			time.Sleep(500 * time.Millisecond)
			if dials := fake.dialled(); dials["n1"] < 1 || dials["n1"] > 5 || len(dials) != 1 {
				t.Errorf("the dials of half second %d are %v, want 1 to 5 of n1, and none of members that are back, left or failed long ago", i, dials)
			}
		}
		time.Sleep(time.Second)
		fake.dialled()
		show(Failed, Failed, Up, Left, Failed)
		time.Sleep(time.Minute)
		if dials := fake.dialled(); len(dials) > 0 {
			t.Errorf("the dials go on: %v", dials)
		}
	})
}

func TestRedialsAreBounded(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		fake, show := startRedialler(t)
		show(slices.Repeat([]State{Up}, 50)...)
		show(slices.Repeat([]State{Failed}, 50)...)
		time.Sleep(time.Second)
		if dials := fake.dialled(); len(dials) != maxTargets {
			t.Errorf("%d members were dialled, want %d", len(dials), maxTargets)
		}
	})
}
