//go:build e2e

package foreign

import (
	"errors"
	"fmt"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/peer"
	"github.com/halleycomet/halley/e2e/internal/proc"
	"github.com/halleycomet/halley/internal/test/testenv"
)

// A balancer in front of a fleet that is not Halley's is restarted twice, and its settings
// are changed before and after, while clients publish to themselves: no client notices, each
// message comes once, and the advice in force is that of the server, which sends it once.
func restartsAndReloads(t *testing.T, kind string, servers []*peer.Server) {
	urls := []string{servers[0].URL, servers[1].URL}
	c := cloud.New(t)
	const file = "balancer.yaml"
	flags := []string{
		"--config", c.File(file, "watch-config: false\nmax-body: 1MiB\n"), "--listen", testenv.Addr(t), "--admin", testenv.Addr(t),
		"--stop-time", "3s", "--handover-socket", filepath.Join(t.TempDir(), "s"),
	}
	b := c.StaticBalancer("balancer", urls, flags...)
	all := clients(t, b.URL(), "47", 6)
	if kind == peer.JavaServer {
		all = append(all, javaClients(t, b.URL(), len(all), 2)...)
	}
	chatters := make([]*chatter, len(all))
	for i, c := range all {
		every := often
		if i%2 > 0 {
			// Its poll is held still when the balancer lets go of it, and a server that takes no
			// notice has something for it soon after.
			every = 700*time.Millisecond + time.Duration(i)*20*time.Millisecond
		}
		chatters[i] = startChatter(t, c, i, every)
	}
	// heard waits until each client hears itself again.
	heard := func() {
		before := make([]int, len(all))
		for i, c := range all {
			before[i] = c.Times("message")
		}
		for i, c := range all {
			proc.Until(t, proc.Patience, c.Name+" hears itself", func() error {
				if n := c.Times("message"); n == before[i] {
					return fmt.Errorf("still %d messages", n)
				}
				return nil
			})
		}
	}
	reload := func(settings string) {
		c.File(file, "watch-config: false\n"+settings)
		b.Signal(syscall.SIGHUP)
		proc.Until(t, proc.Patience, "the settings are in force", func() error {
			if b.Counter("halley_config_reloads_total", `result="applied"`) == 0 {
				return errors.New("not yet")
			}
			return nil
		})
		heard()
	}
	heard()
	var advice []string
	for _, c := range all {
		advice = append(advice, c.Advice())
	}
	reload("max-body: 64KiB\nhandshake-rate: 100\n")
	for range 2 {
		old := b
		b = c.StaticBalancer("balancer", urls, flags...)
		if code := old.Wait(proc.Patience); code != 0 {
			t.Errorf("the old one ended with %d", code)
		}
		heard()
	}
	reload("max-body: 128KiB\nretry-max: 3s\n")
	for i, c := range chatters {
		if now := c.Advice(); now != advice[i] {
			t.Errorf("%s: the advice in force was %s and is %s", c.Name, advice[i], now)
		}
		refused, dropped, missed := c.check(t)
		if n := c.Times("handshake"); n != 1 || refused+dropped+missed > 0 {
			t.Errorf("%s: of %d publishes %d were refused, %d dropped, %d missed; %d handshakes", c.Name, c.publisher.Sent(), refused, dropped, missed, n)
		}
		t.Logf("%s: %d publishes", c.Name, c.publisher.Sent())
	}
}
