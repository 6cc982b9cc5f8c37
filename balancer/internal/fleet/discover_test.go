package fleet

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/halleycomet/halley/balancer/internal/healthcheck"
	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/net/discovery"
	"github.com/halleycomet/halley/internal/test/dnstest"
	"github.com/halleycomet/halley/internal/test/testenv"
	"github.com/halleycomet/halley/internal/web/sticky"
)

// The gossip gives a comet up. One that answers is kept; one that does not is down
// after its second failure; when it is back, the gossip says so.
func TestGivenUp(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b, g := synced(t, at("a", "a", 1, cluster.Up), at("b", "b", 2, cluster.Up))
		b.settings.Load().Fall = 5
		n := b.asked("a:80")
		g.setView(at("a", "a", 1, cluster.Failed), at("b", "b", 2, cluster.Up))
		if b.asked("a:80") != n+1 {
			t.Error("not checked at once")
		}
		b.after(time.Minute)
		b.want("a:80", lifecycle.Healthy)

		g.setView(at("a", "a", 1, cluster.Up), at("b", "b", 2, cluster.Up))
		b.fails("a:80", errors.New("reset"))
		g.setView(at("a", "a", 1, cluster.Failed), at("b", "b", 2, cluster.Up))
		b.want("a:80", lifecycle.Suspect)
		b.after(300 * time.Millisecond)
		b.want("a:80", lifecycle.Down)
		if why := b.comet("a:80").why; why != lifecycle.CauseGivenUp {
			t.Errorf("reason %q", why)
		}
		if d := b.owner(1); d.Owner == nil || d.Reason != ReasonOwnerDown {
			t.Errorf("%+v", d)
		}
		n = b.asked("a:80")
		b.after(10 * time.Second)
		n = b.asked("a:80") - n
		if n < 8 || n > 12 {
			t.Errorf("asked %d times in 10 s, though nobody expects it back", n)
		}
		b.answers("a:80")
		g.setView(at("a", "a", 1, cluster.Up), at("b", "b", 2, cluster.Up))
		b.want("a:80", lifecycle.Healthy)
	})
}

// A comet stands still for 3 s, at whatever moment between two checks, and the gossip gives
// it up meanwhile: it keeps its sessions. One that has died is down as soon as it refuses.
func TestStandstillOfComet(t *testing.T) {
	for phase := range 20 {
		testenv.Run(t, func(t *testing.T) {
			b, g := synced(t, at("a", "a", 1, cluster.Up), at("b", "b", 2, cluster.Up))
			b.after(10*time.Second + time.Duration(phase)*50*time.Millisecond)
			b.freezes("a:80")
			b.after(time.Second)
			g.setView(at("a", "a", 1, cluster.Failed), at("b", "b", 2, cluster.Up))
			b.after(2 * time.Second)
			b.answers("a:80")
			b.after(time.Second)
			g.setView(at("a", "a", 1, cluster.Up), at("b", "b", 2, cluster.Up))
			b.after(time.Second)
			b.want("a:80", lifecycle.Healthy)
			if len(b.downs) != 0 {
				t.Error("it was taken for dead")
			}
			b.refuses("a:80")
			g.setView(at("a", "a", 1, cluster.Failed), at("b", "b", 2, cluster.Up))
			b.want("a:80", lifecycle.Down)
		})
	}
}

// A comet that says goodbye gets no new sessions, and its sessions are lost once it has left. Withdrawing the goodbye
// restores it.
func TestGoodbye(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b, g := synced(t, at("a", "a", 1, cluster.Up), at("b", "b", 2, cluster.Up))
		a := b.comet("a:80")
		g.setView(at("a", "a", 1, cluster.Leaving), at("b", "b", 2, cluster.Up))
		b.want("a:80", lifecycle.Draining)
		for range 50 {
			if d := b.fleet.Route(&RoutingKeys{Handshake: true}); d.Comet == a {
				t.Fatal("a new session on a comet that leaves")
			}
		}
		if d := b.owner(1); d.Comet != a {
			t.Errorf("%+v", d)
		}
		b.refuses("a:80")
		b.fleet.ReportRefused(a)
		b.want("a:80", lifecycle.Down)
		b.answers("a:80")
		b.after(time.Second)
		b.want("a:80", lifecycle.Draining) // it answers again, and has not taken its goodbye back

		g.setView(at("a", "a", 1, cluster.Up), at("b", "b", 2, cluster.Up))
		b.want("a:80", lifecycle.Healthy)

		g.setView(at("a", "a", 1, cluster.Leaving), at("b", "b", 2, cluster.Up))
		downs := len(b.downs)
		g.setView(at("a", "a", 1, cluster.Left), at("b", "b", 2, cluster.Up))
		if len(b.fleet.Snapshot().Comets) != 1 || !a.Is(lifecycle.Gone) {
			t.Errorf("still there: %s", a.State())
		}
		if len(b.downs) != downs+1 || b.downs[downs] != a {
			t.Error("its tunnels were not closed")
		}
		if d := b.owner(1); d.Owner != a || d.Reason != ReasonOwnerDown {
			t.Errorf("%+v", d)
		}
		n := b.asked("a:80")
		b.after(time.Minute)
		if b.asked("a:80") != n {
			t.Error("checked though it is gone")
		}
		// It was taken for gone and was not.
		g.setView(at("a", "a", 1, cluster.Up), at("b", "b", 2, cluster.Up))
		b.want("a:80", lifecycle.Healthy)
		if d := b.owner(1); d.Comet != b.comet("a:80") {
			t.Errorf("%+v", d)
		}
	})
}

// The gossip forgets a comet altogether.
func TestUnlisted(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b, g := synced(t, at("a", "a", 1, cluster.Up))
		g.setView()
		if d := b.owner(1); d.Reason != ReasonOwnerDown || len(b.downs) != 1 {
			t.Errorf("%+v", d)
		}
	})
}

// A killed comet comes back at another address. The old incarnation gets no new
// sessions, is given up, and its clients are told.
func TestRestartElsewhere(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b, g := synced(t, at("a", "a1", 1, cluster.Up))
		b.silent("a1:80")
		g.setView(at("a", "a1", 1, cluster.Up), at("a", "a2", 2, cluster.Up))
		b.want("a1:80", lifecycle.Draining)
		b.want("a2:80", lifecycle.Healthy)
		if d := b.fleet.Route(&RoutingKeys{Handshake: true, Cookie: sticky.NewCookie(sticky.NameTag("a"))}); d.Comet != b.comet("a2:80") {
			t.Errorf("handshake: %+v", d)
		}
		b.after(10 * time.Second)
		b.want("a1:80", lifecycle.Down)
		g.setView(at("a", "a1", 1, cluster.Failed), at("a", "a2", 2, cluster.Up))
		if n := len(b.fleet.Snapshot().Comets); n != 1 {
			t.Errorf("%d comets", n)
		}
		if d := b.owner(1); d.Owner == nil || d.Owner.Tag != testTag(1) {
			t.Errorf("%+v", d)
		}
		if d := b.owner(2); d.Comet != b.comet("a2:80") {
			t.Errorf("%+v", d)
		}
	})
}

// A killed comet restarts at its address before gossip notices. The new incarnation inherits the connections if the
// balancer saw it down; otherwise they are closed.
func TestRestartInPlace(t *testing.T) {
	for _, noticed := range []bool{true, false} {
		t.Run(fmt.Sprintf("noticed=%v", noticed), func(t *testing.T) {
			testenv.Run(t, func(t *testing.T) {
				b, g := synced(t, at("a", "a", 1, cluster.Up), at("b", "b", 3, cluster.Up))
				old := b.comet("a:80")
				if noticed {
					b.fleet.ReportRefused(old)
					b.after(time.Second)
					b.want("a:80", lifecycle.Healthy)
				}
				downs := len(b.downs)
				g.setView(at("a", "a", 1, cluster.Failed), at("a", "a", 2, cluster.Up), at("b", "b", 3, cluster.Up))
				now := b.comet("a:80")
				if now == old || !now.Is(lifecycle.Healthy) || !old.Is(lifecycle.Gone) {
					t.Errorf("now %s, the old %s", now.State(), old.State())
				}
				if kept := len(b.downs) == downs && now.Resources == old.Resources; kept != noticed {
					t.Errorf("connections kept: %v", kept)
				}
				if d := b.owner(1); d.Owner != old || d.Reason != ReasonOwnerDown {
					t.Errorf("old session: %+v", d)
				}
				if d := b.owner(2); d.Comet != now {
					t.Errorf("new session: %+v", d)
				}
				b.refuses("a:80")
				b.fleet.ReportRefused(old) // a request that was sent to the old one
				if now.Is(lifecycle.Down) != noticed {
					t.Errorf("refused: %s", now.State())
				}
			})
		})
	}
}

// Another comet has the address of a dead one (containers do that): the check that it
// answers says nothing of the dead one.
func TestAddressTaken(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b, g := synced(t, at("a", "x", 1, cluster.Up))
		a := b.comet("x:80")
		g.setView(at("a", "x", 1, cluster.Up), at("b", "x", 2, cluster.Up))
		if !a.Is(lifecycle.Gone) || len(b.downs) != 1 || b.comet("x:80").Name != "b" {
			t.Errorf("a is %s, at its address %s", a.State(), b.comet("x:80").Name)
		}
		if d := b.owner(1); d.Reason != ReasonOwnerDown {
			t.Errorf("%+v", d)
		}
	})
}

// A comet of the list turns out to gossip: one comet, under its gossip name; its
// clients notice nothing. When it leaves, the list still has the address.
func TestListedAndGossips(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		g := newGossip()
		b := newBench(t, g, "http://a", "http://b")
		b.run()
		g.setView()
		close(g.synced)
		synctest.Wait()
		old := b.comet("a:80")
		old.Load.Busy.Add(1)
		n := b.asked("a:80")
		g.setView(at("comet-a", "a", 1, cluster.Up))
		a := b.comet("a:80")
		if len(b.fleet.Snapshot().Comets) != 2 || a.Name != "comet-a" || !a.Gossips {
			t.Fatalf("%+v", b.fleet.Status())
		}
		if !a.Is(lifecycle.Healthy) || a.Resources != old.Resources || a.Load != old.Load || len(b.downs) != 0 {
			t.Error("its connections were not taken over")
		}
		if d := b.fleet.Route(&RoutingKeys{Cookie: sticky.NewCookie(old.NameTag)}); d.Comet != a {
			t.Errorf("cookie of before: %+v", d)
		}
		b.refuses("a:80") // the check that follows at once
		b.fleet.ReportRefused(old)
		b.want("a:80", lifecycle.Down)
		b.answers("a:80")
		b.after(time.Second)
		b.want("a:80", lifecycle.Healthy)
		if b.asked("a:80") > n+4 {
			t.Error("both are checked")
		}

		b.refuses("a:80")
		g.setView(at("comet-a", "a", 1, cluster.Left))
		again := b.comet("a:80")
		if again.Name != "http://a:80" || again.Gossips || !again.Is(lifecycle.Down) {
			t.Errorf("%s is %s", again.Name, again.State())
		}
		if d := b.owner(1); d.Owner != a {
			t.Errorf("%+v", d)
		}
	})
}

// Invalid nodes, and those that are not comets, are ignored.
func TestGossipNonsense(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		balancer := at("lb", "lb", 2, cluster.Up)
		balancer.Role = cluster.RoleBalancer
		noURL := at("c", "", 3, cluster.Up)
		noTag := at("d", "d", 4, cluster.Up)
		noTag.Tag = "short"
		b, _ := synced(t, at("a", "a", 1, cluster.Up), balancer, noURL, noTag)
		if s := b.fleet.Status(); len(s) != 1 || s[0].Name != "a" {
			t.Errorf("%+v", s)
		}
	})
}

// A comet is not taken for superseded by a balancer that was given its name: that of their
// machine is the default of both.
func TestBalancerWithTheNameOfAComet(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		balancer := at("vm", "lb", 2, cluster.Up)
		balancer.Role = cluster.RoleBalancer
		b, _ := synced(t, at("vm", "a", 1, cluster.Up), balancer)
		b.want("a:80", lifecycle.Healthy)
	})
}

// Tombstones are bounded, and include comets that the balancer never saw alive.
func TestTombstonesAreBounded(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b, g := synced(t)
		const n = maxTombstones + 10
		var dead []cluster.Node
		for i := range n {
			dead = append(dead, at(fmt.Sprintf("c%05d", i), "h", i, cluster.Left))
		}
		g.setView(dead...)
		g.setView(dead...)
		s := b.fleet.Snapshot()
		if len(b.fleet.tombstones) != maxTombstones || len(s.byTag) != maxTombstones || len(s.Comets) != 0 {
			t.Errorf("%d tombstones, %d tags", len(b.fleet.tombstones), len(s.byTag))
		}
		if d := b.owner(n - 1); d.Reason != ReasonOwnerDown {
			t.Errorf("%+v", d)
		}
		if len(b.downs) != 0 {
			t.Error("connections that never were are closed")
		}
	})
}

// found is a fleet of names that a table answers.
func found(t *testing.T, d *dnstest.Table, g *gossip, listed ...string) (*testFleet, *observer.ObservedLogs) {
	core, logs := observer.New(zap.InfoLevel)
	b := newBench(t, g, listed...)
	cfg := b.fleet.finderConfig()
	cfg.Resolver, cfg.Log = d, zap.New(core)
	finder, err := discovery.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	b.fleet.finder = finder
	return b, logs
}

// addrs are the comets that are there, with their states if they are not healthy.
func (b *testFleet) addrs() string {
	var out []string
	for _, c := range b.fleet.Snapshot().Comets {
		s := c.Addr
		if !c.Is(lifecycle.Healthy) {
			s += " " + c.State().String()
		}
		out = append(out, s)
	}
	return strings.Join(out, ", ")
}

// lookups waits until the name comets was asked for n times more.
func (b *testFleet) lookups(d *dnstest.Table, n int) {
	for until := d.LookupCount("comets") + n; d.LookupCount("comets") < until; {
		b.after(100 * time.Millisecond)
	}
}

func (b *testFleet) wantAddrs(what, want string) {
	b.t.Helper()
	if got := b.addrs(); got != want {
		b.t.Errorf("%s: %s; want %s", what, got, want)
	}
}

// A name is resolved periodically. New addresses are used at once. One that is missing twice is drained, and removed
// once idle, unless it returns.
func TestNameIsFollowed(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		d := dnstest.NewTable(map[string][]string{"comets": {"10.0.0.1", "10.0.0.2"}}, nil)
		b, _ := found(t, d, nil, "dns://comets:81 weight=3")
		b.run()
		b.wantAddrs("first answer", "10.0.0.1:81, 10.0.0.2:81")
		if s := b.fleet.Status()[0]; s.weight.Load() != 3 || s.Name != "http://10.0.0.1:81" || !b.fleet.Snapshot().Ready {
			t.Errorf("%+v", s)
		}
		n := d.LookupCount("comets")
		b.after(50 * time.Second)
		n = d.LookupCount("comets") - n
		if n < 8 || n > 12 { // every 5 s, give or take a tenth
			t.Errorf("asked %d times in 50 s", n)
		}

		d.Set("comets", "10.0.0.1", "10.0.0.3")
		b.lookups(d, 1)
		b.wantAddrs("new and missing", "10.0.0.1:81, 10.0.0.2:81, 10.0.0.3:81")
		two := b.comet("10.0.0.2:81")
		two.Load.Busy.Add(1)
		b.lookups(d, 1)
		b.wantAddrs("missing twice", "10.0.0.1:81, 10.0.0.2:81 draining, 10.0.0.3:81")
		d.Set("comets", "10.0.0.1", "10.0.0.2", "10.0.0.3")
		b.lookups(d, 1)
		b.wantAddrs("back", "10.0.0.1:81, 10.0.0.2:81, 10.0.0.3:81")
		if b.comet("10.0.0.2:81") != two {
			t.Error("it came back as another comet")
		}

		d.Set("comets", "10.0.0.1", "10.0.0.3")
		b.lookups(d, 2)
		b.wantAddrs("missing for good", "10.0.0.1:81, 10.0.0.2:81 draining, 10.0.0.3:81")
		b.after(20 * time.Second)
		b.wantAddrs("a poll is under way", "10.0.0.1:81, 10.0.0.2:81 draining, 10.0.0.3:81")
		two.Load.Busy.Add(-1)
		b.after(5 * time.Second)
		b.wantAddrs("just quiet", "10.0.0.1:81, 10.0.0.2:81 draining, 10.0.0.3:81")
		b.after(8 * time.Second)
		b.wantAddrs("quiet", "10.0.0.1:81, 10.0.0.3:81")
		if !two.Is(lifecycle.Gone) || len(b.downs) != 1 {
			t.Errorf("%s, %d ends", two.State(), len(b.downs))
		}
	})
}

// An unlisted comet is removed when its time is up, even with clients, and at once when it is down.
func TestUnlistedEnds(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		d := dnstest.NewTable(map[string][]string{"comets": {"10.0.0.1", "10.0.0.2", "10.0.0.3"}}, nil)
		b, _ := found(t, d, nil, "dns://comets")
		b.run()
		b.comet("10.0.0.2:80").Load.Busy.Add(1)
		b.comet("10.0.0.3:80").Load.Busy.Add(1)
		d.Set("comets", "10.0.0.1")
		b.lookups(d, 2)
		b.wantAddrs("drained", "10.0.0.1:80, 10.0.0.2:80 draining, 10.0.0.3:80 draining")
		b.refuses("10.0.0.3:80")
		b.after(2 * time.Second)
		b.wantAddrs("one is down", "10.0.0.1:80, 10.0.0.2:80 draining")
		b.after(45 * time.Second)
		b.wantAddrs("within the time", "10.0.0.1:80, 10.0.0.2:80 draining")
		b.after(20 * time.Second)
		b.wantAddrs("its time is over", "10.0.0.1:80")
	})
}

// No answer, and an empty one, change nothing, and are logged once.
func TestNameServerFailure(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		d := dnstest.NewTable(map[string][]string{"comets": {"10.0.0.1"}}, nil)
		b, logs := found(t, d, nil, "dns://comets", "http://10.0.0.9")
		b.run()
		for i := range 4 {
			d.FailWith([]error{errors.New("timeout"), nil}[i%2])
			d.Set("comets")
			b.after(30 * time.Second)
			b.wantAddrs("ill", "10.0.0.1:80, 10.0.0.9:80")
		}
		if n := logs.FilterMessageSnippet("DNS lookup failed").Len(); n != 4 {
			t.Errorf("%d lines of log for 4 changes", n)
		}
		d.Set("comets", "10.0.0.2")
		b.lookups(d, 2)
		if got := b.addrs(); !strings.HasPrefix(got, "10.0.0.1:80 draining, 10.0.0.2:80, ") {
			t.Errorf("well again: %s", got)
		}
		lookups := gathered(t, b.fleet.finder)
		failed, empty := lookups["dns://comets:80 failed"], lookups["dns://comets:80 empty"]
		if failed < 10 || empty < 10 {
			t.Errorf("%v failed, %v empty", failed, empty)
		}
	})
}

// The balancer is not ready before each name was asked for, and is when one has no
// answer.
func TestReadyAfterLookups(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		d := dnstest.NewTable(nil, nil)
		d.FailWith(errors.New("timeout"))
		b, _ := found(t, d, nil, "dns://comets")
		if _, complete := b.fleet.finder.List(); complete {
			t.Error("complete before it was asked")
		}
		b.run()
		if !b.fleet.Snapshot().Ready {
			t.Error("not ready though there was no answer")
		}
		if d := b.fleet.Route(&RoutingKeys{Handshake: true}); d.Reason != ReasonNoComet {
			t.Errorf("%+v", d)
		}
	})
}

// SRV records supply ports, weights and backups. A gossiping comet at such an address has that weight while it is
// listed.
func TestServiceAndGossip(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		two := &net.SRV{Target: "b.", Port: 8080, Weight: 9, Priority: 2}
		d := dnstest.NewTable(
			map[string][]string{"a.": {"10.0.0.1"}, "b.": {"10.0.0.2"}},
			map[string][]*net.SRV{"_c._tcp.x": {{Target: "a.", Port: 8080, Weight: 7, Priority: 1}, two}},
		)
		g := newGossip()
		b, _ := found(t, d, g, "srv://_c._tcp.x", "http://10.0.0.1:8080 weight=2", "http://z weight=0")
		b.run()
		g.setView(at("a", "10.0.0.1:8080", 1, cluster.Up))
		close(g.synced)
		synctest.Wait()
		b.wantAddrs("merged", "10.0.0.1:8080, 10.0.0.2:8080, z:80")
		a := b.comet("10.0.0.1:8080")
		if a.Name != "a" || !a.Gossips || a.weight.Load() != 7 || b.comet("10.0.0.2:8080").tier.Load() == 0 || b.comet("z:80").weight.Load() != 0 {
			t.Errorf("%+v", b.fleet.Status())
		}
		for i := range 50 {
			if to := chooseByHash(b.fleet.Snapshot().Comets, testKey(i)); to != a {
				t.Fatalf("to %s", to.Name)
			}
		}
		d.SetService("_c._tcp.x", two)
		b.after(15 * time.Second)
		// The entry of the configuration is all that there is now.
		if a.weight.Load() != 2 || b.comet("10.0.0.2:8080").tier.Load() != 0 || !a.Is(lifecycle.Healthy) {
			t.Errorf("%+v", b.fleet.Status())
		}
		b.setList("srv://_c._tcp.x")
		if a.weight.Load() != 1 || !a.Is(lifecycle.Healthy) {
			t.Errorf("%+v", b.fleet.Status())
		}
		b.after(15 * time.Second)
		b.wantAddrs("the list lost z", "10.0.0.1:8080, 10.0.0.2:8080")
	})
}

// A reload takes names off and on.
func TestReloadOfNames(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		d := dnstest.NewTable(map[string][]string{"a": {"10.0.0.1"}, "b": {"10.0.0.2"}}, nil)
		b, _ := found(t, d, nil, "dns://a")
		b.run()
		b.reload(func(s *Settings) { s.DNSInterval = time.Second })
		b.setList("dns://b", "dns://a")
		b.wantAddrs("one more", "10.0.0.1:80, 10.0.0.2:80")
		b.setList("dns://b")
		b.after(time.Second)
		b.wantAddrs("one less", "10.0.0.1:80 draining, 10.0.0.2:80")
		n, m := d.LookupCount("a"), d.LookupCount("b")
		b.after(time.Minute)
		if d.LookupCount("a") != n || d.LookupCount("b") < m+50 {
			t.Errorf("asked %d times more for a, %d for b", d.LookupCount("a")-n, d.LookupCount("b")-m)
		}
	})
}

// A comet that is added to the list is found and gets sessions; one that is taken off
// keeps what it has, and gets none.
func TestReloadOfTheList(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b := newBench(t, nil, "http://a", "http://b")
		b.run()
		b.after(time.Second)
		b.setList("http://b", "http://c")
		b.want("a:80", lifecycle.Draining)
		b.want("b:80", lifecycle.Healthy)
		b.want("c:80", lifecycle.Healthy)
		b.setList("http://a", "http://b")
		b.want("a:80", lifecycle.Healthy)
		b.want("c:80", lifecycle.Draining)
		b.refuses("c:80")
		b.after(time.Minute)
		for _, c := range b.fleet.Snapshot().Comets {
			if c.Addr == "c:80" {
				t.Errorf("c is %v: not listed, and down", c.State())
			}
		}
	})
}

// A reload triggers checks and a refresh of the list at once.
func TestReloadIsTold(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b := newBench(t, nil, "http://a")
		b.settings.Load().CheckInterval = time.Hour // nothing runs yet
		b.run()
		n := b.asked("a:80")
		b.setList("http://a", "http://b")
		if got := b.asked("a:80"); got != n+1 {
			t.Errorf("checked %d times", got-n)
		}
		b.want("b:80", lifecycle.Healthy)
	})
}

// Naming a listed comet changes neither its identity nor any routing.
func TestNamesInTheListMoveNobody(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		b := newBench(t, nil, "http://a", "http://b")
		b.run()
		a := b.comet("a:80")
		loginServer := make([]*Comet, 50)
		for i := range loginServer {
			loginServer[i] = b.fleet.Route(&RoutingKeys{IP: testIP(i)}).Comet
		}
		for _, entry := range []string{"http://a name=java-1", "http://a name=java-2", "http://a"} {
			b.setList(entry, "http://b")
			_, want, _ := strings.Cut(entry, "name=")
			if s := b.fleet.Status()[0]; s.Label != want || s.Name != "http://a:80" {
				t.Errorf("%s: %q, %q", entry, s.Label, s.Name)
			}
			if got := b.comet("a:80"); got != a || a.NameTag != sticky.NameTag("http://a:80") {
				t.Errorf("%s: another comet", entry)
			}
			for i := range loginServer {
				if b.fleet.Route(&RoutingKeys{IP: testIP(i)}).Comet != loginServer[i] {
					t.Fatalf("%s: a client has moved", entry)
				}
			}
		}
	})
}

// A comet that gossips has a name, which the one in the list does not replace.
func TestNameOfOneThatGossips(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		g := newGossip()
		b := newBench(t, g, "http://a name=java-1")
		b.run()
		g.setView(at("go-1", "a", 1, cluster.Up))
		close(g.synced)
		synctest.Wait()
		b.setList("http://a name=java-2")
		for _, c := range b.fleet.Status() {
			if c.Name != "go-1" || c.Label != "" {
				t.Errorf("%s is called %q", c.Name, c.Label)
			}
		}
	})
}

func TestNameWhoseAddressesAreAllDead(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		d := dnstest.NewTable(map[string][]string{"comets": {"10.0.0.1", "10.0.0.2"}}, nil)
		b, _ := found(t, d, nil, "dns://comets", "http://10.0.0.9")
		core, logs := observer.New(zap.WarnLevel)
		b.fleet.cfg.Log = zap.New(core)
		b.run()
		want := func(when, names string, lines int) {
			t.Helper()
			b.after(15 * time.Second)
			var got []string
			for _, s := range b.fleet.Status() {
				got = append(got, s.DeadName)
			}
			logged := logs.FilterMessage("every address that DNS returns is dead").Len()
			if strings.TrimSpace(strings.Join(got, " ")) != names || logged != lines {
				t.Errorf("%s: got the names %q and %d lines of log, want %q and %d", when, got, logged, names, lines)
			}
		}
		b.refuses("10.0.0.1:80")
		b.refuses("10.0.0.9:80")
		want("while one responds", "", 0)
		b.silent("10.0.0.2:80")
		want("when none does", "dns://comets:80 dns://comets:80", 1)
		b.answers("10.0.0.9:80")
		want("when another server recovers", "dns://comets:80 dns://comets:80", 1)
		d.Set("comets", "10.0.0.3")
		want("when DNS has a new address", "", 1)
	})
}

// A server that responds with errors is not an old address from a DNS cache, so the advice would mislead.
func TestNameIsNotDeadWhileAnAddressResponds(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		d := dnstest.NewTable(map[string][]string{"comets": {"10.0.0.1", "10.0.0.2", "10.0.0.3"}}, nil)
		b, _ := found(t, d, nil, "dns://comets")
		b.refuses("10.0.0.1:80")
		b.fails("10.0.0.2:80", responds(healthcheck.ServerError))
		b.refuses("10.0.0.3:80")
		b.run()
		b.after(15 * time.Second)
		for range 50 { // The fleet visits its servers in a random order, which must not matter.
			b.fleet.update(func() { b.fleet.dirty = true })
			if got := b.fleet.Status()[0].DeadName; got != "" {
				t.Fatalf("got the dead name %q, want none", got)
			}
		}
	})
}

// A server belongs to a name also if the fleet knew it before DNS returned it.
func TestDeadNameOfAServerThatWasKnownBefore(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		d := dnstest.NewTable(map[string][]string{"comets": {"10.0.0.1"}}, nil)
		b, _ := found(t, d, nil, "http://10.0.0.1")
		b.run()
		b.setList("http://10.0.0.1", "dns://comets")
		b.after(15 * time.Second)
		b.setList("dns://comets")
		b.refuses("10.0.0.1:80")
		b.after(15 * time.Second)
		if got, want := b.fleet.Status()[0].DeadName, "dns://comets:80"; got != want {
			t.Errorf("got the dead name %q, want %q", got, want)
		}
	})
}
