package fleet

import (
	"errors"
	"testing"
	"time"

	"github.com/halleycomet/halley/balancer/internal/lifecycle"
	"github.com/halleycomet/halley/cluster"
	"github.com/halleycomet/halley/internal/test/testenv"
)

func TestCrashedCometIsForgotten(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		// Only a has crashed: gossip is wrong about b, and still hears c.
		b, g := synced(t, at("a", "a", 1, cluster.Up), at("b", "b", 2, cluster.Up), at("c", "c", 3, cluster.Up))
		b.settings.Load().MaxEjected = 100
		b.fails("a:80", errors.New("reset"))
		b.fails("c:80", errors.New("reset"))
		view := []cluster.Node{at("a", "a", 1, cluster.Failed), at("b", "b", 2, cluster.Failed), at("c", "c", 3, cluster.Up)}
		g.setView(view...)
		b.after(forgetTime - time.Minute)
		b.want("a:80", lifecycle.Down)
		b.after(2 * time.Minute)
		g.setView(view...) // gossip goes on listing it
		if s := b.fleet.Status(); len(s) != 2 || !s[0].Is(lifecycle.Healthy) || !s[1].Is(lifecycle.Down) {
			t.Fatalf("%+v", s)
		}
		if d := b.owner(1); d.Owner == nil || d.Owner.IsAlive() {
			t.Errorf("its sessions are not known to be lost: %+v", d)
		}

		// It was only a long split of the network.
		b.answers("a:80")
		view[0].State = cluster.Up
		g.setView(view...)
		b.want("a:80", lifecycle.Healthy)
		if d := b.owner(1); d.Comet != b.comet("a:80") {
			t.Errorf("%+v", d)
		}
	})
}

func TestListedCometIsNotForgotten(t *testing.T) {
	testenv.Run(t, func(t *testing.T) {
		g := newGossip()
		b := newBench(t, g, "http://a", "http://witness")
		b.run()
		g.setView(at("a", "a", 1, cluster.Up))
		b.fails("a:80", errors.New("reset"))
		g.setView(at("a", "a", 1, cluster.Failed))
		b.after(forgetTime + time.Minute)
		b.want("a:80", lifecycle.Down)
		b.answers("a:80")
		b.after(time.Minute)
		b.want("a:80", lifecycle.Healthy)
	})
}

func TestKeptServerOutlastsItsEntryInTheList(t *testing.T) {
	t.Parallel()
	testenv.Run(t, func(t *testing.T) {
		b := startSettled(t, hosts(2))
		old := b.comet("c0:80")
		if err := b.fleet.Drain(old.Name, KeepClients); err != nil {
			t.Fatal(err)
		}
		b.setList("http://c1")
		b.after(5 * time.Minute)
		b.silent("c0:80")
		b.after(10 * time.Second)
		b.answers("c0:80")
		b.after(5 * time.Second)
		b.wantNewSessionsAt("c1:80")
		if got := b.fleet.Route(&RoutingKeys{Handshake: true, Login: boundTo(old)}).Comet; got != old {
			t.Errorf("its user went to %s", got.Name)
		}
		b.refuses("c0:80")
		b.after(2 * time.Second)
		if !old.Is(lifecycle.Gone) {
			t.Errorf("after it has stopped, it is %v, want gone", old.State())
		}
	})
}
