package fleet

import (
	"math"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// New sessions go to the less loaded of two: the busiest of all gets none, and the
// rest even out.
func TestPlacePrefersLessLoaded(t *testing.T) {
	cs := gossiping(4)
	cs[1].Load.setGossipedSessions(10_000)
	s, o := testSnapshot(cs...), testOptions(1)
	for range 400 {
		d := route(&RoutingKeys{Handshake: true}, s, o)
		if d.Comet == cs[1] {
			t.Fatal("the busiest of four was the less loaded of two")
		}
		d.Comet.Load.placed.Add(1)
	}
	for _, i := range []int{0, 2, 3} {
		if n := cs[i].Load.Sessions(); n < 110 || n > 160 {
			t.Errorf("comet %d has %d of 400, even is 133", i, n)
		}
	}
}

// Equal comets are drawn evenly, and closed ones never.
func TestPlaceDrawsAll(t *testing.T) {
	cs := gossiping(5)
	cs[2].setState(lifecycle.Draining)
	count := map[*Comet]int{}
	o := testOptions(3)
	for range 4000 {
		count[pickLessLoaded(cs, &o)]++
	}
	for i, c := range cs {
		if n := count[c]; (i == 2 && n != 0) || (i != 2 && (n < 800 || n > 1200)) {
			t.Errorf("comet %d was drawn %d times of 4000", i, n)
		}
	}
	if c := pickLessLoaded(cs[2:3], &o); c != nil {
		t.Errorf("%s takes no sessions", c.Name)
	}
	if c := pickLessLoaded(cs[1:3], &o); c != cs[1] {
		t.Errorf("got %v", c)
	}
}

// One comet that does not gossip makes clientIds without tags, so that without
// cookies no session can be bound by a cookie.
func TestBindableMixed(t *testing.T) {
	cs := append(gossiping(2), listedOnly(1)...)
	s := testSnapshot(cs...)
	o := &routeOptions{keys: Keys{ClientID: true, IP: true}}
	if canBindSession(s, o) {
		t.Error("mixed, no cookies")
	}
	cs[2].setState(lifecycle.Down)
	if !canBindSession(s, o) {
		t.Error("only ours take sessions")
	}
	if !canBindSession(s, &routeOptions{keys: allKeys()}) || canBindSession(s, &routeOptions{keys: Keys{IP: true}}) {
		t.Error("keys")
	}
	cs[2].setState(lifecycle.Healthy)
	o.learnt = func(string) (sticky.Tag, bool) { return "", false }
	if !canBindSession(s, o) {
		t.Error("clientIds are learnt")
	}
	o.keys.ClientID = false
	if canBindSession(s, o) {
		t.Error("the key is off")
	}
}

func TestLoad(t *testing.T) {
	var l Load
	is := func(want int64) {
		t.Helper()
		if got := l.Sessions(); got != want {
			t.Errorf("%d sessions, want %d", got, want)
		}
	}
	l.placed.Add(8)
	is(8)
	l.setGossipedSessions(5) // it has said something new: what was placed is in it
	is(5)
	l.placed.Add(8)
	l.setGossipedSessions(5) // nothing new
	is(13)
	l.decayPlacedSessions()
	is(9)
	for range 4 {
		l.decayPlacedSessions()
	}
	is(5)
	for range 7 {
		l.Busy.Add(1)
	}
	is(7) // it has not said so yet, but they are there
	l.Busy.Add(-1)
	is(6)
}

func BenchmarkRouteNewSession(b *testing.B) {
	s, o := testSnapshot(gossiping(16)...), testOptions(1)
	r := &RoutingKeys{Handshake: true, IP: testIP(1)}
	b.ReportAllocs()
	for b.Loop() {
		route(r, s, o)
	}
}

// WebSockets can leave a comet that speaks TLS like any other, so they go by load.
func TestWebSocketsOfSecureCometsGoByLoad(t *testing.T) {
	for secure, want := range map[bool]Reason{false: ReasonPlacedLoad, true: ReasonPlacedLoad} {
		cs := gossiping(3)
		cs[1].Secure = secure
		d := route(&RoutingKeys{Upgrade: true, CanReattach: true, IP: testIP(1)}, testSnapshot(cs...), testOptions(1))
		if d.Comet == nil || d.Reason != want {
			t.Errorf("a comet speaks TLS: %v; placed by %s, want %s", secure, d.Reason, want)
		}
	}
}

// Sessions that are placed one after the other end up in proportion to the weights,
// though one comet outweighs all others together.
func TestPlaceByWeight(t *testing.T) {
	cs := gossiping(4)
	weigh(cs, 1, 3, 12, 0)
	s, o := testSnapshot(cs...), testOptions(1)
	const sessions = 1600
	for range sessions {
		d := route(&RoutingKeys{Handshake: true}, s, o)
		d.Comet.Load.placed.Add(1)
	}
	for i, w := range []float64{1, 3, 12, 0} {
		even := sessions * w / 16
		if n := float64(cs[i].Load.Sessions()); math.Abs(n-even) > even/10 {
			t.Errorf("comet %d of weight %v has %v sessions, its share is %v", i, w, n, even)
		}
	}
}

// What the comets gossip of their sessions is put in proportion to their weights.
func TestPlaceByGossipAndWeight(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		a, z := at("a", "a", 1, cluster.Up), at("z", "z", 2, cluster.Up)
		a.Load, z.Load = 100, 299
		b, g := synced(t, a, z)
		b.comet("z:80").setWeight(3)
		to := func() string { return b.fleet.Route(&RoutingKeys{Handshake: true}).Comet.Name }
		if got := to(); got != "z" {
			t.Errorf("100 of weight 1 and 299 of weight 3: to %s", got)
		}
		z.Load = 310
		g.setView(a, z)
		if got := to(); got != "a" {
			t.Errorf("100 of weight 1 and 310 of weight 3: to %s", got)
		}
	})
}

// The share of a returning comet grows during its slow start. Cookies and addresses choose it at once.
func TestSlowStart(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		a, z := at("a", "a", 1, cluster.Up), at("z", "z", 2, cluster.Up)
		a.Load = 1000
		b, _ := synced(t, a, z)
		c := b.comet("z:80")
		part := func() (n int) {
			const draws = 2000
			for range draws {
				if route(&RoutingKeys{Handshake: true}, b.fleet.Snapshot(), b.fleet.currentRouteOptions()).Comet == c {
					n++
				}
			}
			return n * 100 / draws
		}
		if n := part(); n != 100 {
			t.Errorf("at the balancer's own start %d %%", n)
		}
		b.refuses("z:80")
		b.fleet.ReportRefused(c)
		if n := part(); n != 0 {
			t.Errorf("while it is down %d %%", n)
		}
		b.answers("z:80")
		b.until("z:80", lifecycle.Healthy)
		for _, want := range []struct {
			after    time.Duration
			min, max int
		}{{0, 0, 0}, {time.Second, 6, 14}, {4 * time.Second, 44, 56}, {4 * time.Second, 85, 95}, {time.Second, 100, 100}, {time.Hour, 100, 100}} {
			b.after(want.after)
			if n := part(); n < want.min || n > want.max {
				t.Errorf("%v later: %d %%", want.after, n)
			}
			if d := b.fleet.Route(&RoutingKeys{Handshake: true, Cookie: sticky.NewCookie(c.NameTag)}); d.Comet != c {
				t.Errorf("%v later: its cookie goes to %s", want.after, d.Comet.Name)
			}
		}
	})
}

// A single failed check starts no slow start, and comets that start together share the load.
func TestSlowStartOfSeveral(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b, g := synced(t, at("a", "a", 1, cluster.Up))
		b.fleet.update(func() { f := b.fleet; f.applyEvent(b.comet("a:80"), lifecycle.EventDoubt, lifecycle.CauseCheck) })
		b.until("a:80", lifecycle.Healthy)
		if b.comet("a:80").slowStartAt.Load() != 0 {
			t.Error("suspicion is no new beginning")
		}
		g.setView(at("a", "a", 1, cluster.Left), at("y", "y", 2, cluster.Up), at("z", "z", 3, cluster.Up))
		b.until("y:80", lifecycle.Healthy)
		b.until("z:80", lifecycle.Healthy)
		got := map[*Comet]int{}
		for range 1000 {
			got[b.fleet.Route(&RoutingKeys{Handshake: true}).Comet]++
		}
		for c, n := range got {
			if n < 450 || n > 550 {
				t.Errorf("%s got %d of 1000", c.Name, n)
			}
		}
	})
}
