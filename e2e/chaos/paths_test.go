//go:build e2e

package chaos

import (
	"fmt"
	"testing"

	"github.com/halleycomet/halley/e2e/internal/cloud"
	"github.com/halleycomet/halley/e2e/internal/proc"
)

// The servers take Bayeux at any path, and the clients use the balancer's second one.
func TestFurtherPathHasFailoverAndDrains(t *testing.T) {
	proc.Slow(t)
	t.Parallel()
	c := cloud.New(t)
	var urls []string
	var servers []*cloud.Comet
	for _, name := range []string{"killed", "drained", "left"} {
		m := c.Comet(name, "--path", "/", "--move-sessions=false")
		servers = append(servers, m)
		urls = append(urls, "http://"+m.Listen)
	}
	front := c.StaticBalancer("balancer", urls, "--path", "/cometd,/devices", "--slow-start", "0")
	for _, command := range []string{
		fmt.Sprint("kill -9 ", servers[0].PID()),
		fmt.Sprintf("'%s' drain %s --admin %s", proc.Program(t, "balancer"), urls[1], front.Admin),
	} {
		r := begin(t, "http://"+front.Listen+"/devices", "--transport", "mixed", "--clients", "90", "--rate", "8", "--duration", "4s",
			"--at", "300ms "+command).report(t)
		if g := r.Total.Groups; g[0].Hit == 0 || g[1].Hit == 0 || r.Total.Away != 0 {
			t.Errorf("%s: got %+v, want clients that were hit on both transports, and came back", command, g)
		}
		if advised := r.Troubles["refused: 402::session_unknown"]; advised < r.Total.Hit {
			t.Errorf("%s: got %v for %d clients, want the advice to handshake for each", command, r.Troubles, r.Total.Hit)
		}
	}
}
