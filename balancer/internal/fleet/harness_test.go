package fleet

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"go.uber.org/zap"

	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/net/discovery"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// gossip is a membership that the test writes.
type gossip struct {
	views  chan *cluster.View
	synced chan struct{}

	mu   sync.Mutex
	view *cluster.View

	heard func() // called when the fleet has taken over what was said
}

func newGossip() *gossip {
	return &gossip{views: make(chan *cluster.View), synced: make(chan struct{}), view: &cluster.View{}}
}

func (g *gossip) View() *cluster.View {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.view
}
func (g *gossip) Watch(context.Context) <-chan *cluster.View { return g.views }
func (g *gossip) Synced() <-chan struct{}                    { return g.synced }

// setView makes the fleet take over a view, in the order in which the gossip has it.
func (g *gossip) setView(nodes ...cluster.Node) {
	slices.SortStableFunc(nodes, func(a, b cluster.Node) int {
		switch {
		case a.Name != b.Name:
			return map[bool]int{true: -1, false: 1}[a.Name < b.Name]
		case a.State.Live() != b.State.Live():
			return map[bool]int{true: 1, false: -1}[a.State.Live()]
		}
		return a.Started.Compare(b.Started)
	})
	v := &cluster.View{Nodes: nodes}
	g.mu.Lock()
	g.view = v
	g.mu.Unlock()
	g.views <- v
	synctest.Wait()
	g.heard()
}

// at is a comet of that name at that host, the i-th incarnation there ever was.
func at(name, host string, i int, s cluster.State) cluster.Node {
	return cluster.Node{
		Name: name, Tag: string(testTag(i)), Role: cluster.RoleComet, URL: "http://" + host + "/cometd",
		State: s, Started: time.Unix(int64(i), 0),
	}
}

// checkTimeout is how long a silent comet takes to fail a check.
const checkTimeout = 2 * time.Second

// testFleet is a fleet whose checks are answered by the test. It runs in a synctest
// bubble.
type testFleet struct {
	t        *testing.T
	fleet    *Fleet
	settings atomic.Pointer[Settings]

	mu     sync.Mutex
	mood   map[string]error // of an address: nil answers
	calls  map[string]int
	downs  []*Comet          // as OnDown was called
	drains []drainEvent      // as OnDrain was
	counts map[string]*tally // by the comet's name, until Forget was called
}

var (
	errRefused         = errors.New("refused")
	errSilent          = errors.New("silent")
	errFrozen          = errors.New("frozen") // a check waits until it answers again
	errMaintenancePage = errors.New("passes the check without speaking Bayeux")
	errLeaving         = errors.New("leaving")
	errNoTag           = errors.New("passes the check without a tag")
	errOtherComet      = errors.New("passes the check with another tag")
	errHealthPage      = &healthcheck.PageError{Err: responds(healthcheck.ServerError)} // the Bayeux endpoint replies
)

func newBench(t *testing.T, g *gossip, listed ...string) *testFleet {
	t.Helper()
	b := &testFleet{t: t, mood: map[string]error{}, calls: map[string]int{}, counts: map[string]*tally{}}
	b.settings.Store(testSettings(t, listed...))
	cfg := Config{
		Settings: b.settings.Load, Log: zap.NewNop(), Check: b.check,
		NewResources: func(_, old *Comet) Resources {
			if old != nil {
				return old.Resources
			}
			return new(testResources)
		},
		Counts: b.countsOf,
		Forget: func(name string) {
			b.mu.Lock()
			defer b.mu.Unlock()
			delete(b.counts, name)
		},
		OnDown: func(c *Comet) {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.downs = append(b.downs, c)
		},
		OnDrain: func(c *Comet, why lifecycle.Cause) {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.drains = append(b.drains, drainEvent{c, why})
		},
		OnChange: func() {},
	}
	if g != nil {
		cfg.Members, g.heard = g, b.mustBeConsistent
	}
	f, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	b.fleet = f
	return b
}

// testSettings are the defaults of a balancer, with a list of comets.
func testSettings(t *testing.T, listed ...string) *Settings {
	t.Helper()
	entries, err := discovery.Parse(listed)
	if err != nil {
		t.Fatal(err)
	}
	return &Settings{
		Listed: entries, DNSInterval: 5 * time.Second, LeaveTime: 62 * time.Second,
		Check: healthcheck.Connect, CheckInterval: time.Second, RecheckInterval: 250 * time.Millisecond, Fall: 2, Rise: 1,
		PassiveFailures: 5, PassiveWindow: 10 * time.Second, MaxEjected: 50,
		Place: PlaceAuto, Keys: allKeys(), Prefixes: defaultPrefixes, SlowStart: 10 * time.Second,
	}
}

// reload changes the settings, and lets the fleet take them over.
func (b *testFleet) reload(change func(*Settings)) {
	s := *b.settings.Load()
	change(&s)
	b.settings.Store(&s)
	b.fleet.Reloaded()
	synctest.Wait()
	b.mustBeConsistent()
}

// setList changes the list of comets.
func (b *testFleet) setList(entries ...string) {
	b.t.Helper()
	b.reload(func(s *Settings) { s.Listed = testSettings(b.t, entries...).Listed })
}

// testResources is that of a comet to which nobody connects.
type testResources struct{ full atomic.Bool }

func (to *testResources) HasHeadroom() bool { return !to.full.Load() }
func (*testResources) AdmitWaiting()        {}

// tally counts what happens to the comets of a name.
type tally struct {
	mu     sync.Mutex
	events map[string]int
}

func (b *testFleet) countsOf(name string) Counts {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.counts[name] == nil {
		b.counts[name] = &tally{events: map[string]int{}}
	}
	return b.counts[name]
}

func (n *tally) add(event string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.events[event]++
}

func (n *tally) CountTransition(to lifecycle.State, why lifecycle.Cause) {
	n.add(to.String() + " " + string(why))
}
func (n *tally) CountCheck(r healthcheck.Result) { n.add("check " + string(r)) }
func (n *tally) CountFault(what Fault)           { n.add("fault " + string(what)) }
func (n *tally) CountSpared(lifecycle.Cause)     { n.add("spared") }

func (n *tally) CountHandshake(r HandshakeResult, _ time.Duration) { n.add("handshake " + string(r)) }

// counted is how often something happened to all comets that are known.
func (b *testFleet) counted(event string) (times int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, n := range b.counts {
		n.mu.Lock()
		times += n.events[event]
		n.mu.Unlock()
	}
	return times
}

func (b *testFleet) check(ctx context.Context, c *Comet) (healthcheck.Result, sticky.Tag, error) {
	b.mu.Lock()
	mood := b.mood[c.Addr]
	b.calls[c.Addr]++
	b.mu.Unlock()
	for began := time.Now(); errors.Is(mood, errFrozen) && time.Since(began) < checkTimeout; {
		time.Sleep(10 * time.Millisecond)
		b.mu.Lock()
		mood = b.mood[c.Addr]
		b.mu.Unlock()
	}
	switch {
	case errors.Is(mood, errOtherComet):
		return healthcheck.OK, testTag(999), nil
	case errors.Is(mood, errMaintenancePage), errors.Is(mood, errNoTag):
		return healthcheck.OK, "", nil
	case mood == nil:
		c.NoteBayeux()
		return healthcheck.OK, c.Tag, nil
	case errors.Is(mood, errHealthPage):
		c.NoteBayeux()
		return healthcheck.Failed, c.Tag, mood
	case errors.Is(mood, errLeaving):
		return healthcheck.Leaving, "", nil
	case errors.Is(mood, errRefused):
		return healthcheck.Refused, "", mood
	case errors.Is(mood, errSilent):
		select {
		case <-time.After(checkTimeout):
		case <-ctx.Done():
		}
	}
	return healthcheck.Failed, "", mood
}

// applyCheck has the fleet take over the result of a check that the test has made up.
func (b *testFleet) applyCheck(c *Comet, began time.Time, result healthcheck.Result, tag sticky.Tag, err error) {
	b.fleet.applyCheck(c, checkReport{began: began, askedForTag: true, result: result, tag: tag, err: err})
}

func (b *testFleet) fails(addr string, how error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mood[addr] = how
}
func (b *testFleet) silent(addr string)  { b.fails(addr, errSilent) }
func (b *testFleet) freezes(addr string) { b.fails(addr, errFrozen) }
func (b *testFleet) refuses(addr string) { b.fails(addr, errRefused) }
func (b *testFleet) leaves(addr string)  { b.fails(addr, errLeaving) }
func (b *testFleet) answers(addr string) { b.fails(addr, nil) }

func (b *testFleet) asked(addr string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.calls[addr]
}

// run runs the fleet until the test ends, and waits for the first checks to end.
func (b *testFleet) run() {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- b.fleet.Run(ctx) }()
	b.t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			b.t.Errorf("run: %v", err)
		}
		b.mustBeConsistent()
	})
	synctest.Wait()
	b.mustBeConsistent()
}

// mustBeConsistent checks the fleet's invariants. It is called after each step.
func (b *testFleet) mustBeConsistent() {
	b.t.Helper()
	if err := b.fleet.ConsistencyCheck(); err != nil {
		b.t.Error(err)
	}
}

// after lets time pass.
func (b *testFleet) after(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
	b.mustBeConsistent()
}

func (b *testFleet) comet(addr string) *Comet {
	b.t.Helper()
	for _, c := range b.fleet.Snapshot().Comets {
		if c.Addr == addr {
			return c
		}
	}
	b.t.Fatalf("no comet at %s", addr)
	return nil
}

func (b *testFleet) want(addr string, s lifecycle.State) {
	b.t.Helper()
	b.mustBeConsistent()
	if c := b.comet(addr); !c.Is(s) {
		b.t.Errorf("%s is %s, want %s", addr, c.State(), s)
	}
}

// until waits for a state. The channel is taken before the look, so that no change
// is missed between the two.
func (b *testFleet) until(addr string, s lifecycle.State) {
	b.t.Helper()
	for {
		changed := b.fleet.Changed()
		if b.comet(addr).Is(s) {
			return
		}
		<-changed
	}
}

// owner is the decision for a session of the i-th incarnation.
func (b *testFleet) owner(i int) Decision {
	return b.fleet.Route(&RoutingKeys{ClientID: sticky.NewClientID(testTag(i)), IP: testIP(1)})
}

// synced makes a running fleet that knows these nodes.
func synced(t *testing.T, nodes ...cluster.Node) (*testFleet, *gossip) {
	g := newGossip()
	b := newBench(t, g)
	b.run()
	g.setView(nodes...)
	close(g.synced)
	synctest.Wait()
	return b, g
}

// gathered returns a collector's values by their labels.
func gathered(t *testing.T, c prometheus.Collector) map[string]float64 {
	t.Helper()
	ch := make(chan prometheus.Metric, 1000)
	c.Collect(ch)
	close(ch)
	all := map[string]float64{}
	for m := range ch {
		var d dto.Metric
		if err := m.Write(&d); err != nil {
			t.Fatal(err)
		}
		var labels []string
		for _, l := range d.Label {
			labels = append(labels, l.GetValue())
		}
		all[strings.Join(labels, " ")] = d.GetGauge().GetValue() + d.GetCounter().GetValue()
	}
	return all
}

// Comets, snapshots and requests for the tests of decisions: no sockets, no fleet.

// testComet has the name, a tag when it gossips, and an address of its own.
func testComet(name string, tag sticky.Tag, s lifecycle.State) *Comet {
	origin := "http://" + name + ":80"
	if tag == "" {
		name = origin
	}
	c := newComet(discovery.Endpoint{Origin: origin, Addr: strings.TrimPrefix(origin, "http://"), URL: origin}, name, tag, time.Time{})
	c.Load = &Load{}
	c.NoteBayeux()
	c.setState(s)
	return c
}

// setState, setWeight and setTier change a comet that is in no fleet.
func (c *Comet) setState(s lifecycle.State) {
	c.cond = lifecycle.Condition{Base: s, Draining: s == lifecycle.Draining, Full: s == lifecycle.Full}
	if c.cond.Draining || c.cond.Full {
		c.cond.Base = lifecycle.Healthy
	}
	c.state.Store(uint32(s))
	c.assessed.Store(new(c.assess(streakVerdict{})))
}

func (c *Comet) setWeight(weight uint32) {
	c.weight.Store(weight)
	c.setState(c.State())
}

func (c *Comet) setTier(tier uint32) {
	c.tier.Store(tier)
	c.setState(c.State())
}

// testClient has an address of its own.
func testClient(n uint64) Client { return Client{ID: n, Address: n} }

func testTag(i int) sticky.Tag { return sticky.Tag(fmt.Sprintf("tag%05d", i)) }

// gossiping makes n healthy comets of ours, listedOnly n healthy ones of a list.
func gossiping(n int) (cs []*Comet) {
	for i := range n {
		cs = append(cs, testComet(fmt.Sprintf("comet-%d", i), testTag(i), lifecycle.Healthy))
	}
	return cs
}

func listedOnly(n int) (cs []*Comet) {
	for i := range n {
		cs = append(cs, testComet(fmt.Sprintf("10.0.0.%d", i), "", lifecycle.Healthy))
	}
	return cs
}

// testSnapshot is ready and knows the comets, those that are gone by their tags only.
func testSnapshot(cs ...*Comet) *Snapshot {
	s := &Snapshot{Ready: true, byLabel: map[string]*Comet{}, byTag: map[sticky.Tag]*Comet{}, byNameTag: map[sticky.Tag]*Comet{}}
	for _, c := range cs {
		if !c.Is(lifecycle.Gone) {
			s.Comets = append(s.Comets, c)
		}
		if c.Tag != "" {
			s.byTag[c.Tag] = c
		}
		s.byNameTag[c.urlTag], s.byLabel[c.label] = c, c
	}
	for _, c := range cs {
		s.byNameTag[c.NameTag] = c
	}
	return s
}

func allKeys() Keys { return Keys{ClientID: true, Cookie: true, IP: true} }

func testOptions(seed uint64) routeOptions {
	rng := rand.New(rand.NewPCG(seed, 1))
	return routeOptions{
		place: PlaceAuto, keys: allKeys(), prefixes: defaultPrefixes, slowStart: 10 * time.Second, now: time.Now,
		randIntN:  rng.IntN,
		newCookie: func(t sticky.Tag) string { return sticky.Repin(t, "minted0minted0mint") },
	}
}

func testIP(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)}) }

var defaultPrefixes = Prefixes{V4: 32, V6: 64}

// testKey is that of a client by its address.
func testKey(i int) uint64 { return defaultPrefixes.key(testIP(i)) }

// chooseByHash returns the comet for a key among those that take new sessions, or nil if there are none.
func chooseByHash(comets []*Comet, key uint64) *Comet {
	return chooseByHashAmong(comets, key, workSession.rank)
}
