package drain

import (
	"context"
	"fmt"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/halleycomet/halley/balancer/internal/fleet"
	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/balancer/internal/tunnel"
	"github.com/halleycomet/halley/bayeux"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/movewire"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// fixture is a running manager with a real fleet of two comets, a and b. It is the manager's owner, and has no connections.
type fixture struct {
	*Manager
	t      *testing.T
	a, b   *fleet.Comet
	gossip *fakeGossip

	// Fixed once the manager runs.
	settings       Settings
	sharesSessions bool
	movesSessions  bool // The comets have a key for moves.

	mu sync.Mutex
	// Guarded by mu.
	moved       [NumMethods]int
	release     movewire.Result // the comet's answer to each release
	isSilent    bool
	mayPutOff   []bool // of each release
	report      movewire.Result
	idleEndings int
	allEnded    time.Time
}

// run runs a test in virtual time. configure may be nil.
func run(t *testing.T, configure func(*fixture), test func(*testing.T, *fixture)) {
	t.Helper()
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		f := newFixture(t, configure)
		f.t = t
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(func() { f.Run(ctx) })
		running.Go(func() {
			if err := f.fleet.Run(ctx); err != nil {
				t.Error(err)
			}
		})
		pass(time.Second)
		comets := f.fleet.Snapshot().LoadSharingComets()
		if len(comets) != 2 {
			t.Fatalf("got %d healthy comets, want 2", len(comets))
		}
		f.a = comets[0]
		f.b = comets[1]
		test(t, f)
	})
}

func newFixture(tb testing.TB, configure func(*fixture)) *fixture {
	tb.Helper()
	f := &fixture{settings: Settings{DrainTime: time.Minute, DrainRate: 100}, gossip: new(fakeGossip)}
	if configure != nil {
		configure(f)
	}
	for _, name := range []string{"a", "b"} {
		node := cluster.Node{Name: name, Tag: string(sticky.NewTag()), Role: cluster.RoleComet, URL: "http://" + name + "/cometd", State: cluster.Up}
		if f.movesSessions {
			node.MoveKey = "key"
		}
		f.gossip.view.Nodes = append(f.gossip.view.Nodes, node)
	}
	f.Manager = New(f, f.gossip, zap.NewNop())
	settings := &fleet.Settings{
		Check: healthcheck.Connect, CheckInterval: time.Second, RecheckInterval: time.Second, DNSInterval: time.Hour, Fall: 2, Rise: 1,
		Place: fleet.PlaceAuto, Keys: fleet.Keys{ClientID: true, Cookie: true, IP: true},
	}
	servers, err := fleet.New(fleet.Config{
		Settings: func() *fleet.Settings { return settings }, Members: f.FleetMembers(), Log: zap.NewNop(),
		Check: func(_ context.Context, c *fleet.Comet) (healthcheck.Result, sticky.Tag, error) {
			c.NoteBayeux()
			return healthcheck.OK, c.Tag, nil
		},
		NewResources: func(_, _ *fleet.Comet) fleet.Resources { return fakeResources{tunnel.NewSet()} },
		Counts:       func(string) fleet.Counts { return noCounts{} }, Forget: func(string) {},
		OnDown: func(*fleet.Comet) {}, OnDrain: f.Begin, OnChange: func() {},
	})
	if err != nil {
		tb.Fatal(err)
	}
	f.SetFleet(servers)
	return f
}

func withRate(perSecond int) func(*fixture) {
	return func(f *fixture) { f.settings.DrainRate = perSecond }
}

func withMoves(f *fixture) { f.movesSessions = true }

// pass lets time pass, until all goroutines wait again.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (f *fixture) locked(use func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	use()
}

func (f *fixture) Settings() Settings                       { return f.settings }
func (f *fixture) SharesSessions(*fleet.Comet) bool         { return f.sharesSessions }
func (f *fixture) SessionsPerSecond(*fleet.Comet) float64   { return 1000 }
func (f *fixture) Tunnels(c *fleet.Comet) *tunnel.Set       { return c.Resources.(fakeResources).tunnels }
func (f *fixture) ClientOf(t tunnel.Closer) TunnelClient    { return t.(*fakeTunnel).client }
func (f *fixture) CountMoved(_ *fleet.Comet, method Method) { f.locked(func() { f.moved[method]++ }) }

func (f *fixture) Progress(names []string) map[string]Progress {
	return map[string]Progress{names[0]: {Moved: 7}}
}

func (f *fixture) EndIdlePolls(c *fleet.Comet, most int, _ time.Time) int {
	n := min(most, int(c.Load.Held.Load()))
	c.Load.Held.Add(int64(-n))
	f.locked(func() { f.idleEndings += n })
	return n
}

func (f *fixture) EndAllPolls(*fleet.Comet, bool) { f.locked(func() { f.allEnded = time.Now() }) }

func (f *fixture) Release(_ *fleet.Comet, _ string, mayPutOff bool) (movewire.Result, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mayPutOff = append(f.mayPutOff, mayPutOff)
	return f.release, f.isSilent
}

func (f *fixture) Report(*fleet.Comet) movewire.Result {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.report
}

// drain begins to drain a comet.
func (f *fixture) drain(c *fleet.Comet) *drain {
	f.t.Helper()
	if err := f.fleet.Drain(c.Name, fleet.MoveClients); err != nil {
		f.t.Fatal(err)
	}
	synctest.Wait()
	dr := f.drainOf(c)
	if dr == nil {
		f.t.Fatalf("%s does not drain", c.Name)
	}
	return dr
}

func (f *fixture) undrain(c *fleet.Comet) {
	f.t.Helper()
	if err := f.fleet.Undrain(c.Name); err != nil {
		f.t.Fatal(err)
	}
	pass(2 * drainTick)
}

// pollOf returns a poll of the nth client of comet a, which has a browser of its own.
func (f *fixture) pollOf(n int) Poll {
	keys := &fleet.RoutingKeys{
		Kind: fleet.KindBayeux, ClientID: fmt.Sprint("client", n), Cookie: fmt.Sprintf("%s%018d", f.a.NameTag, n),
		IP: netip.AddrFrom4([4]byte{10, 0, byte(n >> 8), byte(n)}),
	}
	return Poll{Keys: keys, To: fleet.Decision{Comet: f.a, Reason: fleet.ReasonCookie}, Connect: f.message(`{"id":"1","channel":"/meta/connect"}`)}
}

func (f *fixture) message(text string) *bayeux.Message {
	f.t.Helper()
	messages, err := bayeux.Parse([]byte(text))
	if err != nil {
		f.t.Fatal(err)
	}
	return &messages[0]
}

// accepted is the response of a comet that has no messages for a session.
func (f *fixture) accepted() Response {
	return Response{ConnectReply: f.message(`{"channel":"/meta/connect","successful":true}`), HasOnlyReplies: true}
}

// dismiss takes a poll through its plan and its response, and reports whether its client has to handshake.
func (f *fixture) dismiss(p Poll) (isDismissed bool, next *fleet.Comet) {
	if ds := f.PlanPoll(p).Dismissal; ds != nil {
		return ds.Conclude(p.Keys, p.To, f.accepted())
	}
	return false, nil
}

// arrive has a client that has left begin a session at comet b.
func (f *fixture) arrive(c Identity) {
	f.NoteHandshake(c, f.b, HandshakeSent)
	f.NoteHandshake(c, f.b, HandshakeAccepted)
}

// fakeTunnel leads to comet a. It ends as soon as it is closed, and its comet puts off each release.
type fakeTunnel struct {
	f        *fixture
	client   TunnelClient
	reason   atomic.Uint32
	requests atomic.Int64
}

// openTunnels opens tunnels whose clients have sessions.
func (f *fixture) openTunnels(n int) (all []*fakeTunnel) {
	for i := range n {
		keys := f.pollOf(i).Keys
		t := &fakeTunnel{f: f, client: TunnelClient{Identity: f.Identify(keys), Browser: f.BrowserOf(keys.Cookie), HasSession: true}}
		t.client.Socket = t
		f.Tunnels(f.a).Add(t)
		all = append(all, t)
	}
	return all
}

func (t *fakeTunnel) CloseGracefully(why tunnel.CloseReason) {
	t.reason.Store(uint32(why))
	t.f.NoteTunnelEnd(t.f.a, nil)
	t.f.Tunnels(t.f.a).Remove(t)
}

func (t *fakeTunnel) CloseNow(why tunnel.CloseReason)    { t.CloseGracefully(why) }
func (t *fakeTunnel) GracefulReason() tunnel.CloseReason { return tunnel.CloseReason(t.reason.Load()) }
func (t *fakeTunnel) Opened() time.Time                  { return time.Time{} }
func (t *fakeTunnel) HasBarrier() bool                   { return t.f.movesSessions }
func (t *fakeTunnel) RequestRelease()                    { t.requests.Add(1) }

func closedOf(all []*fakeTunnel) (closed []*fakeTunnel) {
	for _, t := range all {
		if t.GracefulReason() != tunnel.None {
			closed = append(closed, t)
		}
	}
	return closed
}

type fakeResources struct{ tunnels *tunnel.Set }

func (fakeResources) HasHeadroom() bool { return true }
func (fakeResources) AdmitWaiting()     {}

type noCounts struct{}

func (noCounts) CountTransition(lifecycle.State, lifecycle.Cause)    {}
func (noCounts) CountCheck(healthcheck.Result)                       {}
func (noCounts) CountFault(fleet.Fault)                              {}
func (noCounts) CountSpared(lifecycle.Cause)                         {}
func (noCounts) CountHandshake(fleet.HandshakeResult, time.Duration) {}

// fakeGossip never changes. It keeps the last report that was sent.
type fakeGossip struct {
	view cluster.View
	sent atomic.Pointer[[]byte]
}

func (g *fakeGossip) View() *cluster.View  { return &g.view }
func (g *fakeGossip) Tag() string          { return "own" }
func (g *fakeGossip) Receive(func([]byte)) {}

func (g *fakeGossip) Watch(context.Context) <-chan *cluster.View {
	views := make(chan *cluster.View, 1)
	views <- &g.view
	return views
}

func (g *fakeGossip) Synced() <-chan struct{} {
	synced := make(chan struct{})
	close(synced)
	return synced
}

func (g *fakeGossip) Send(_ cluster.Node, message []byte) error {
	g.sent.Store(&message)
	return nil
}
