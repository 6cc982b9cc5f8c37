//go:build e2e

package chaos

import (
	"fmt"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/e2e/internal/schedule"
	"github.com/halleycomet/halley/e2e/internal/wire"
)

// Two comets join two that have 300 clients. A rebalancing fills them with hardly more moves than it takes, and nobody
// misses a message.
func TestRebalanceMissesNothing(t *testing.T) {
	proc.Slow(t)
	t.Parallel()
	const crowd, rate = 300, 8
	c := cloud.New(t)
	flags := []string{"--durable-channels", "/chaos/**", "--store", "nats://" + newStoreNode(t, c, "store").addr}
	var comets []*cloud.Comet
	addTwo := func() {
		for range 2 {
			comets = append(comets, c.Comet(fmt.Sprint("comet-", len(comets)+1), flags...))
		}
	}
	addTwo()
	b := c.Balancer("balancer", "--slow-start", "1s")
	run := begin(t, b.URL(), "--resume", "--clients", fmt.Sprint(crowd), "--duration", "10m", "--rate", fmt.Sprint(rate))
	messages := schedule.AwaitStart(t, run.Process, rooms, rate)
	addTwo()
	b.Takes("comet-3")
	b.Takes("comet-4")

	moves := func() float64 {
		return b.Counter("halley_balancer_moved_total", `how="poll"`) + b.Counter("halley_balancer_tunnels_moved_total")
	}
	command := proc.Start(t, proc.Spec{Name: "rebalance", Path: proc.Program(t, "balancer"), Args: []string{"rebalance", "--wait", "--admin", b.Admin}})
	if status := command.Wait(2 * patience); status != 0 {
		t.Fatalf("status %d: %s", status, command.Log())
	}
	proc.Until(t, patience, "the sessions that were left behind have ended", func() error {
		all := 0
		for _, m := range comets {
			all += int(m.Sessions())
		}
		if all != crowd+publishers {
			return fmt.Errorf("%d sessions", all)
		}
		return nil
	})
	const share = (crowd + publishers) / 4
	for _, m := range comets {
		n := m.Sessions()
		if t.Log(m.Name, "has", n); n < 0.9*share || n > 1.1*share {
			t.Errorf("%s has %v sessions, and its share is %d", m.Name, n, share)
		}
	}
	if n := moves(); n > 1.2*2*share {
		t.Errorf("%v clients moved, and %d had to", n, 2*share)
	}
	messages.End(t, wire.New(t, b.URL()))
	r := run.report(t)
	o := r.Total
	t.Logf("%v moves; %d published; %+v", moves(), o.Published, o.Deliveries)
	if r.Connected != crowd || o.Published == 0 || o.Missed+o.Doubled+o.Disordered != 0 || len(r.Gaps) != 0 {
		t.Errorf("%d clients, gaps %v, %+v", r.Connected, r.Gaps, o)
	}
}
